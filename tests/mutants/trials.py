"""Lets the claims about a protocol judge wrong copies of it, in simulated runs.

python -m tests.mutants.trials [--anew] [PROTOCOL ...]

This takes a while, so the result is kept in `trials.json`, and the page of mutants shows it. A
mutant is judged again only if its code or its experiments have changed, or with `--anew`. A copy
without a mistake is judged as well, and nothing may be noticed about it.
"""

from __future__ import annotations

import gc
import hashlib
import json
import multiprocessing
import re
import sys
import tempfile
import tomllib
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cache
from pathlib import Path

from agents.registry import FOLDER
from testbed import claims, experiment, machine
from testbed.__main__ import GC_THRESHOLDS
from testbed.claims.rules import three_levels
from testbed.experiment import experiment_file
from testbed.progress import Progress
from testbed.records import run_directory
from testbed.records.tables import RunTables
from testbed.runner import simulation
from testbed.verdicts.verdict import NOT_RUN, REFUTED, SUPPORTED, VERIFIED, Verdict
from tests.mutants.edits import edited, whole
from tests.mutants.slips import HARMLESS, SLIPS

KEPT = Path(__file__).with_name("trials.json")
EDITED = {"push": 3, "pull": 3, "push_pull": 3, "topology_aware": 2, "srm": 2}
"""The number of random edits of each protocol."""
FEW = ("not shown to be", "more repeats", "not run", "did not pass")
"""Words of reasons that speak of too few runs, or of another part."""

TRIALS: dict[str, tuple[str, ...]] = {
    "push": ("C1", "C3", "C8", "C11"),
    "topology_aware": ("C12",),
    "pull": ("C8", "C9", "C10"),
    "push_pull": ("C8", "C19"),
    "rumor": ("C17",),
    "centralized": ("C13",),
    "tree": ("C14", "C15"),
    "srm": ("C15",),
    "rmtp": ("C15",),
    "bayou": ("bayou",),
    "refdbms": ("refdbms",),
    "clearinghouse": ("clearinghouse",),
    "state_gossip": ("state_gossip",),
    "swim": ("membership",),
    "cassandra": ("membership",),
    "hyparview": ("overlays",),
    "plumtree": ("overlays",),
    "flood_gossip": ("radio",),
    "pbbf": ("radio",),
    "pbcast": ("pbcast",),
    "buffered_push": ("C1",),
    "gossipsub": ("overlays",),
    "lpbcast": ("overlays",),
}
"""The claims that judge the copies of each protocol."""
ROLES = {"buffered_push": "push", "lpbcast": "hyparview"}
"""No claim is about these protocols, so each takes the place of another."""
SMALLER: dict[str, dict[str, tuple[str, ...]]] = {
    "push": {"latency": ("horizon_rounds=40",)},
    "topology_aware": {"latency": ("horizon_rounds=40",)},
    "rumor": {"rumor_residue": ("nodes=128", "repeats=50")},
    "clearinghouse": {
        "missed_updates": ("nodes=32", "repeats=40"),
        "deleted_item": ("nodes=16", "repeats=20"),
        "long_distance_link": ("repeats=3",),
    },
    "cassandra": {"membership": ("nodes=8,16", "repeats=10")},
    "buffered_push": {"latency": ("nodes=8,16,32,64,128", "repeats=12")},
    "lpbcast": {"most_nodes_die": ("nodes=64", "faults.0.nodes=0.5", "repeats=10")},
    "swim that pings everybody in each round": {
        "membership": ("nodes=16,32", "concurrent=1", "repeats=2")
    },
}
"""Settings that make the trial of a protocol or of one mutant shorter, by experiment."""


@cache
def experiments(protocol: str) -> dict[str, str]:
    """The experiments that judge the copies of a protocol, each with its settings as a text."""
    found = {}
    for claim in TRIALS[protocol]:
        for name in claims.load(claim).CLAIM.experiments:
            file = tomllib.loads((experiment_file.FOLDER / f"{name}.toml").read_text("utf-8"))
            takes_copies = name not in three_levels.EXPERIMENTS  # --replace leaves these out
            if takes_copies and ROLES.get(protocol, protocol) in file["grid"]["protocol"]:
                used = file.keys() - {"experiment", "quick", "full"}
                found[name] = json.dumps({key: file[key] for key in used}, sort_keys=True)
    return found


@dataclass(frozen=True)
class Mutant:
    """A copy of a protocol. `says` is "" if nothing is wrong with it."""

    protocol: str
    says: str
    code: str
    random: bool = False
    outside: Mapping[str, str] = field(default_factory=dict)
    """By claim, why the mistake does not make its statement wrong."""

    @property
    def smaller(self) -> dict[str, tuple[str, ...]]:
        return SMALLER.get(f"{self.protocol} that {self.says}", SMALLER.get(self.protocol, {}))

    @property
    def key(self) -> str:
        """Changes with the code and the experiments, but not with the rest of the project."""
        text = (
            f"{self.protocol}\n{self.says}\n{self.code}{experiments(self.protocol)}{self.smaller}"
        )
        return hashlib.sha256(text.encode()).hexdigest()[:12]


def mutants(protocol: str) -> Iterator[Mutant]:
    source = (FOLDER / f"{protocol}.py").read_text(encoding="utf-8")
    yield Mutant(protocol, "", source)
    for slip in SLIPS:
        if slip.protocol == protocol:
            if source.count(slip.old) != 1:
                raise ValueError(f"{protocol}, {slip.says}: {slip.old!r} does not stand there once")
            code = source.replace(slip.old, slip.new)
            yield Mutant(protocol, slip.says, code, outside=slip.outside)
    for seed in range(EDITED.get(protocol, 0)):
        code, says = edited(protocol, seed)
        yield Mutant(protocol, says, code, random=True, outside=HARMLESS.get(says, {}))


def all_mutants() -> Iterator[Mutant]:
    """The mutants of all protocols, and for each protocol the copy without a mistake."""
    for protocol in TRIALS:
        yield from mutants(protocol)


def verdicts(
    mutant: Mutant, names: Sequence[str], settings: Mapping[str, Sequence[str]], folder: Path
) -> list[Verdict]:
    """The verdicts of some claims on a mutant. `settings` has the experiments to simulate."""
    code = mutant.code if mutant.random else whole(mutant.protocol, mutant.code)
    code = re.sub(r"TYPE = (0x..)", lambda found: f"TYPE = {int(found[1], 16) + 0x80}", code)
    code = re.sub(r"TYPE = (\d+)\b", lambda n: f"TYPE = {int(n[1]) % 0x80 + 0x80}", code)
    code = re.sub(r" +DRAWN = .*\n", "", code)  # nobody has to declare a law
    path = folder / f"{mutant.protocol}_{mutant.key}.py"
    path.write_text(code, encoding="utf-8")
    role = ROLES.get(mutant.protocol, mutant.protocol)
    tables = [_tables(name, given, role, path) for name, given in settings.items()]
    return [row for row in claims.judge(names, tables, {role: path.stem}) if _mine(row, path.stem)]


def judged(mutant: Mutant, folder: Path) -> dict[str, list[str]]:
    """The parts that notice the mutant, by claim."""
    parts: dict[str, list[str]] = {claim: [] for claim in TRIALS[mutant.protocol]}
    settings = {name: mutant.smaller.get(name, ()) for name in experiments(mutant.protocol)}
    for row in verdicts(mutant, [*parts], settings, folder):
        if _notices(row) and row.part not in parts[row.claim]:
            parts[row.claim].append(row.part)
    return parts


def _mine(row: Verdict, protocol: str) -> bool:
    """Whether a part was judged, and not by another protocol."""
    return row.verdict != NOT_RUN and row.conditions.get("protocol", protocol) == protocol


def _notices(row: Verdict) -> bool:
    """Whether a part is refuted or cannot be judged, for another reason than too few runs."""
    if row.verdict in (SUPPORTED, VERIFIED):
        return False
    found = [text for text in row.reasons if not any(word in text for word in FEW)]
    return row.verdict == REFUTED or bool(found)


def _tables(name: str, settings: Sequence[str], role: str, copy: Path) -> RunTables:
    """The runs of an experiment in which a copy takes the place of the protocol `role`. Other
    protocols run only if a setting names them."""
    loaded = experiment.load(name, settings=settings, replacements={role: str(copy)})
    if not any(each.startswith("protocol=") for each in settings):
        cells = tuple(cell for cell in loaded.cells if cell.protocol_source == str(copy))
        loaded = replace(loaded, cells=cells)
    return run_directory.load(
        simulation.simulate(loaded, seed=1, folder=copy.parent, progress=Progress())
    )


def kept() -> dict[str, dict[str, list[str]]]:
    """What was noticed about each mutant, by its key."""
    found: dict[str, dict[str, list[str]]] = json.loads(KEPT.read_text(encoding="utf-8"))
    return found


def main(protocols: Sequence[str], *, anew: bool = False) -> None:
    before = kept() if KEPT.exists() else {}
    wanted = {each.key for each in all_mutants()}
    found = {key: parts for key, parts in before.items() if key in wanted}
    left = [each for name in protocols or TRIALS for each in mutants(name)]
    left = [each for each in left if anew or each.key not in found]
    gc.set_threshold(*GC_THRESHOLDS)
    claims.names()  # imports them once, for all processes
    with multiprocessing.get_context("fork").Pool(
        machine.count_processors(), maxtasksperchild=1
    ) as pool:
        for mutant, parts in pool.imap_unordered(_try, left):
            found[mutant.key] = parts
            print(f"{mutant.protocol}, {mutant.says or 'right'}: {parts}", flush=True)
            KEPT.write_text(json.dumps(found, indent=1, sort_keys=True) + "\n", encoding="utf-8")


def _try(mutant: Mutant) -> tuple[Mutant, dict[str, list[str]]]:
    with tempfile.TemporaryDirectory() as folder:
        return mutant, judged(mutant, Path(folder))


if __name__ == "__main__":
    main([word for word in sys.argv[1:] if word != "--anew"], anew="--anew" in sys.argv)
