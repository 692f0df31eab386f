"""Queries on the tables of runs, shared by metrics, claims and plots. Each module has one subject.

Start with these three modules:

- `cell_conditions` describes a cell: its settings, and the resulting loss, delay and subnets. Runs
  are grouped by this record, and each `Assumption` of a claim or plot is tested against it.
- `outcomes` describes a run: the hosts that were reached, missed, dead or cut off, why the run
  ended, and the period over which rates are measured. It is computed, so it works for old results.
- `_independent_runs` provides one load sample per run to tables, bounds and `compare`. Runs that
  share their random faults (see `_fault_draws`) count as one sample.

The others, by subject:

    tables       by_run, message_types, notes, networks, _single_runs, _host_clock, _same_records
    deliveries   spread, streams, _arrivals, _missed_hosts, target_choice
    faults       faults, _played_faults, cut_off_nodes, membership
    loads        loads, _core_counts, _core_rivals, _between_groups, _router_groups, _load_trend
    costs        _costs, _backlog, _link_use, _tcp_counts
    programs     program_runs, _added_load, _polling
    protocols    srm_losses, rmtp_repairs, rmtp_statuses, replica_agreement, bit_flips
"""
