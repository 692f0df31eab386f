"""Makes the entries of a manifest that are known before the first run."""

from dataclasses import asdict
from typing import Any

from agents.options import describe
from testbed.experiment import Experiment
from testbed.experiment.probes import protocol_traits
from testbed.experiment.programs import catalog
from testbed.records import provenance, unfinished
from testbed.records.upgrade import FORMAT
from testbed.runner import message_types
from testbed.runner.stored import repetition
lazy from testbed.emulator.counters import program_ports


def plan_manifest(
    experiment: Experiment, seed: int, evidence: str, engine: str = "", **output_flags: bool
) -> dict[str, Any]:
    """Returns the entries of the manifest that are known before the first run.

    `evidence` is "emulated" or "simulated", and `engine` names the engine of a simulation.
    `output_flags` are the options, such as `pcap`, that change the run directory's contents.

    The entry `has_dry_runs` says that users' protocols were checked for timers before the runs.
    Without that check, a later claim on their load stays open until the experiment runs again.
    """
    catalog.forget_edited()  # the runs must use the same file contents as the hashes below
    protocol_sources = {cell.protocol_source for cell in experiment.cells}
    manifest = {
        "format": FORMAT,
        "evidence": evidence,
        **({"engine": engine} if engine else {}),
        "experiment": experiment.manifest(),
        "metrics": [*experiment.metrics],
        "seed": seed,
        **describe_message_types(experiment),
        "programs": _describe_programs(experiment),
        "failure_detectors": _list_failure_detectors(experiment),
        "option_defaults": _list_option_defaults(experiment),
        "has_dry_runs": True,
        "memory": protocol_traits.describe_memory(experiment.cells),
        **provenance.describe_environment(
            file for source in protocol_sources for file in catalog.list_code_files(source)
        ),
        unfinished.ASKED: [name for name, is_set in output_flags.items() if is_set],
        "testbed_code": provenance.code_hash(),
        **experiment.sources.describe(),
        **experiment.origin,
    }
    if "arguments" in manifest:
        manifest["repeat"] = repetition.build_commands(manifest, experiment.sources)
    return manifest


def _describe_programs(experiment: Experiment) -> dict[str, Any]:
    """Returns the description of each external program of the experiment, by name."""
    programs = map(catalog.find, {cell.protocol_source for cell in experiment.cells})
    return {program.name: asdict(program) for program in programs if program is not None}


def _list_failure_detectors(experiment: Experiment) -> list[str]:
    """Returns the names of the protocols that detect failed nodes (`REPORTS_FAILURES`)."""
    sources = {cell.protocol: cell.protocol_source for cell in experiment.cells}
    return sorted(
        name for name, source in sources.items() if catalog.load(source).protocol.REPORTS_FAILURES
    )


def _list_option_defaults(experiment: Experiment) -> dict[str, dict[str, Any]]:
    """Returns the defaults of each protocol's options, so that a stored result can name the changed
    ones without loading the user's code."""
    defaults = {}
    for name, source in {cell.protocol: cell.protocol_source for cell in experiment.cells}.items():
        options = describe(catalog.load(source).protocol.Options)
        defaults[name] = {each.name: each.default for each in options}
    return defaults


def describe_message_types(experiment: Experiment) -> dict[str, Any]:
    """Returns the manifest's entries on message types: the name of each type number, the types that
    carry payloads, and how the receivers of each type are chosen."""
    sources = sorted({cell.protocol_source for cell in experiment.cells})
    message_classes = message_types.list_numbered_classes(experiment)
    program_types: dict[str, str] = {}
    if any(map(catalog.find, sources)):
        program_types = program_ports.type_names()
    return {
        "message_types": {
            str(number): message_class.__name__ for number, message_class in message_classes
        }
        | program_types,
        "data_types": sorted(
            number for number, message_class in message_classes if message_class.DATA
        ),
        "drawn_types": {
            str(number): message_class.DRAWN
            for number, message_class in message_classes
            if message_class.DRAWN
        },
    }
