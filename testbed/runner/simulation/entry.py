"""The entry points of a simulation: from an experiment to its run directory and its verdicts.

The experiment file, seeds, sources, protocol objects and tables are the same as on hosts; only the
network is simulated. Metrics, claims and plots see a difference only in the manifest's `evidence`.
No lab is needed.
"""

import secrets
from contextlib import redirect_stdout
from pathlib import Path

from agents.options import suggest_names
from agents.runtime.watchdog import Hung
from testbed import machine, spelling
from testbed.errors import UsageError
from testbed.experiment import Experiment, engine_support, without
from testbed.experiment.probes import placeholder, wall_clock
from testbed.experiment.programs import catalog as programs
from testbed.progress import Progress
from testbed.records import run_directory, unfinished
from testbed.reports.terminal.outcome import Outcome
from testbed.runner import added_runs, finish, manifest_entries, saving
from testbed.runner.preflight import allow_encoding, preflight_check
from testbed.runner.simulation import rounds
from testbed.runner.simulation.costs import EVENT_S, SETUP_S, check_size, expected_s
from testbed.runner.simulation.events import EventSimulation
from testbed.simulator.sandbox import captured_output
from testbed.simulator.sandbox.watchdog import call_time_limit, describe_hang

EVENT = "event"
ENGINES = (EVENT, *rounds.ENGINES)


def simulate(
    experiment: Experiment,
    *,
    seed: int,
    folder: Path,
    progress: Progress,
    thin: bool = False,
    resume: bool = False,
    processes: int = 1,
    is_estimate: bool = False,
) -> Path:
    """Simulates a whole experiment into a run directory below `folder`; returns its path.

    A `thin` directory has no events. Its table of runs has the metrics instead. With `resume`, runs
    that an interrupted command has finished are not simulated again. The tables are the same for
    any number of `processes`. A protocol that depends on the machine's clock is rejected, unless
    the result `is_estimate` for planning other runs.
    """
    experiment = without_programs(experiment)
    engine_support.check_engine(experiment.cells, EVENT)
    _check_congestion_control(experiment)
    check_size(experiment.cells, thin=thin)
    if not is_estimate:
        wall_clock.check_cells(experiment.cells)
        placeholder.check_cells(experiment.cells)
    plan = manifest_entries.plan_manifest(experiment, seed, "simulated", EVENT, thin=thin)
    with saving.begin_run(experiment, plan, folder, resume=resume) as parts:

        def run_cells(part: Experiment) -> None:
            _run_with_watchdog(
                EventSimulation(part, seed, progress, thin=thin, parts=parts, processes=processes)
            )

        engine = added_runs.Engine(run_cells, expected_s, EVENT_S, SETUP_S)
        added_runs.run_until_decided(experiment, engine, parts, progress)
        return saving.write_run_directory(parts, folder, experiment)


def _run_with_watchdog(simulation: EventSimulation) -> None:
    """Runs a simulation, and logs what users' protocols print. Raises `UsageError` if one hangs."""
    files = {cell.protocol_source for cell in simulation.experiment.cells}
    own = {file for file in files if file.endswith(".py")}
    if not own:
        simulation.run()
        return
    with redirect_stdout(simulation._log):
        try:
            with call_time_limit(own):
                simulation.run()
        except Hung as error:
            raise UsageError(describe_hang(error, *own)) from None
    if printed := "".join(simulation.checkpoints.joined("printed"))[
        : captured_output.MAX_CHARACTERS
    ]:
        simulation.checkpoints.add_file(f"logs/{captured_output.NAME}", printed.encode())


def without_programs(experiment: Experiment) -> Experiment:
    """Returns the experiment without its external programs, and warns of them. Raises `UsageError`
    if no protocol is left."""
    names = {cell.protocol for cell in experiment.cells if programs.find(cell.protocol_source)}
    if not names:
        return experiment
    why = (
        f"program {', '.join(sorted(names))}: it uses the real clock, so it cannot be simulated; "
        f"use {spelling.spell_subcommand('run')}"
    )
    return without(experiment, names, why)


def _check_congestion_control(experiment: Experiment) -> None:
    for cell in experiment.cells:
        if cell.run.transport == "tcp" and cell.run.congestion_control != "cubic":
            raise UsageError(
                f"congestion_control = {cell.run.congestion_control}: the simulator supports only "
                "cubic; remove the setting, or run an external program in emulation"
            )


def check_engine(name: str) -> None:
    """Raises `UsageError` for an unknown engine."""
    if name not in ENGINES:
        raise UsageError(f"unknown engine {name!r}; {suggest_names(name, ENGINES)}")


@run_directory.expect_verdicts()
def run(
    experiment: Experiment,
    *,
    folder: Path,
    progress: Progress,
    seed: int | None = None,
    engine: str = EVENT,
    resume: bool = False,
    plots: bool = True,
    on_summary: finish.SummaryCallback | None = None,
) -> Outcome:
    """Simulates an experiment, judges the claims that it names, and draws its `plots`.

    The same seed gives the same results, bit for bit, even if the run was interrupted and `resume`
    continues it. Raises `UsageError` for an unknown engine,
    for settings that the engine does not model, and if the memory is too small.
    """
    check_engine(engine)
    experiment = allow_encoding(without_programs(experiment))
    if resume:
        plan = manifest_entries.plan_manifest(experiment, 0, "simulated", engine)
        seed = unfinished.find_seed(folder, plan, seed)
    seed = secrets.randbits(32) if seed is None else seed
    if engine in rounds.ENGINES:
        progress.expect(sum(map(rounds.expected_s, experiment.cells)))
        final = rounds.simulate(
            experiment, engine, seed=seed, folder=folder, progress=progress, resume=resume
        )
    else:
        preflight_check(experiment.cells)
        progress.expect(sum(map(expected_s, experiment.cells)))
        final = simulate(
            experiment,
            seed=seed,
            folder=folder,
            progress=progress,
            resume=resume,
            processes=machine.count_processors(),
        )
    progress.note("evaluating claims and drawing plots" if plots else "evaluating claims")
    return finish.evaluate_and_plot(final, engine, draw_plots=plots, on_summary=on_summary)
