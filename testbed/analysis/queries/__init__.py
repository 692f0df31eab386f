"""Counts in the tables of runs that several metrics, claims and plots share. One subject a file.

Most readers begin with one of three modules:

- `cell_conditions` has the one record of a cell: its settings, and the loss, delay and subnets that
  they amount to. Runs are grouped by it, and each `Assumption` of a claim or plot tests it.
- `outcomes` has the one record of a run: the hosts that were reached, missed, dead or cut off, why
  the run ended, and the window of its rates. It is computed, so old run directories have it too.
- `_independent_runs` gives tables, bounds and `compare` one sample of a load for each run. Runs
  that share one of the `_fault_draws` are one sample.

The others, by subject:

    tables       by_run, message_types, notes, networks, _single_runs, _host_clock, _same_records
    deliveries   spread, streams, _arrivals, _missed_hosts, target_choice
    faults       faults, _played_faults, cut_off_nodes, membership
    loads        loads, _core_counts, _core_rivals, _between_groups, _router_groups, _load_trend
    costs        _costs, _backlog, _link_use, _tcp_counts
    programs     program_runs, _added_load, _polling
    protocols    srm_losses, rmtp_repairs, rmtp_statuses, replica_agreement, bit_flips
"""
