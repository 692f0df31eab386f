"""A claim on a saturated load holds only if first copies and early rounds add nothing to it."""

import shlex
from pathlib import Path

import pytest

import testbed
from testbed import cli, experiment
from testbed.experiment.plan import early_load
from testbed.records import provenance
from testbed.verdicts import load_samples
from testbed.verdicts.verdict import BOUND, VERIFIED

PROTOCOL = """
from agents.api import Send, SetTimer
from agents.protocols.push import Push

class Mine(Push):
    age = 0

    def on_round(self, k, now):
        self.k = k
        return super().on_round(k, now)

    def draw(self):
        self.age += 1
        me, home, nodes = self.view.me, self.view.groups[0], self.view.nodes
        near, far = self.rng.choice(home), (me + nodes // 2) % nodes
        gateway = [(me + len(home)) % nodes] * (me == home[0])
        return {targets}

    def on_message(self, message, sender, now):
        if not (actions := super().on_message(message, sender, now)):
            return ()
        me, nodes, self.copy = self.view.me, self.view.nodes, message
        far = (me + nodes // 2 + 1) % nodes
        return [*actions, {first_copy}]
"""
LATER = """SetTimer("soon", now + 0.1)]

    def on_timer(self, name, now):
        return [Send(self.view.me ^ self.view.nodes // 2, self.copy)] * 3 + ["""
EVERYWHERE = ("core", "link", "router")
EIGHT_SUBNETS = "topology=hierarchy topology.depth=3 topology.fan_out=2"
LOAD = "core_packets_per_round"


def write(folder: Path, first_copy: str = "", targets: str = "[near, *gateway]") -> str:
    (folder / "mine.py").write_text(PROTOCOL.format(first_copy=first_copy, targets=targets))
    return str(folder / "mine.py")


@pytest.mark.ci_cases(1)
@pytest.mark.long
@pytest.mark.parametrize(
    ("code", "settings", "places"),
    [
        ({}, "", ()),
        ({"first_copy": "Send(far, message)"}, "nodes=4", EVERYWHERE),
        pytest.param({"first_copy": "Send(sender, message)"}, "", (), marks=pytest.mark.short),
        ({"first_copy": "Send(me ^ 1, message)"}, "", ("router",)),
        ({"first_copy": "Send(me ^ 1, message)"}, "lan=switched", ()),
        ({"first_copy": "Send(me ^ 2, message)"}, EIGHT_SUBNETS, ("link", "router")),
        ({"first_copy": LATER}, "", EVERYWHERE),
        ({"targets": "[far if self.age < 3 else near, *gateway]"}, "", ("core", "link")),
        (
            {"targets": "[self.rng.randrange(nodes) if self.age < 60 else near, *gateway]"},
            "warmup_rounds=100",
            ("core", "link"),
        ),
        ({"targets": "[far if self.k % 70 == 15 else near, *gateway]"}, "", ()),
        ({"targets": "[self.rng.randrange(nodes)] * 2 * (self.age < 5)"}, "", ()),
    ],
)
def test_a_cell_lists_the_places_that_have_an_early_load(
    tmp_path: Path, code, settings, places
) -> None:
    settings = settings.split() + ([] if "nodes" in settings else ["nodes=16"])
    protocols = [write(tmp_path, **code)]
    (cell,) = experiment.load("core_load", protocols=protocols, settings=settings).cells
    assert cell.early_loads == places


@pytest.mark.parametrize(
    ("early", "late", "is_higher"),
    [
        ([16, 33, 16], [16, 16, 16], True),
        ([16, 32, 16], [16, 16, 16], False),
        ([16, 90, 16], [16, 16, 90], False),
        ([25] * 4, [16] * 4, True),
        ([1, 0], [0, 0], True),
        ([9], [], False),
    ],
)
def test_an_early_peak_must_exceed_chance(early, late, is_higher) -> None:
    assert early_load.has_higher_peak(early, late) == is_higher


def judge(folder: Path, protocol: str, *claims: str, **settings) -> list[tuple[str, str]]:
    settings = {"nodes": 8, "rounds": 100, "repeats": 3, "seed": 1, "plots": False} | settings
    result = testbed.simulate(
        "core_load", protocols=[protocol], expect=claims, results=folder, **settings
    )
    stored = [each for each in testbed.load(result.run_dir).verdicts if each.claim == BOUND]
    return [(each.verdict, " ".join(each.reasons)) for each in stored]


@pytest.mark.thorough
def test_first_copies_let_only_an_upper_bound_be_broken_and_none_be_kept(tmp_path: Path) -> None:
    protocol = write(tmp_path, "Send(far, message)")
    peak = "core_peak_mbit_per_second"
    undecided = f"{LOAD} <= 9", f"{peak} <= 9", f"{LOAD} >= 3", f"{peak} >= 1"
    exceeded = "core_mbit_per_second <= 0.0001", f"{peak} = 0"
    verdicts = judge(tmp_path, protocol, *undecided, *exceeded)
    assert [word for word, _ in verdicts] == ["inconclusive"] * 4 + ["refuted"] * 2
    assert all("first copies" in reason for _, reason in verdicts[:4])


@pytest.mark.thorough
def test_first_copies_cast_doubt_only_on_the_load_that_they_add_to(tmp_path: Path) -> None:
    claims = f"{LOAD} <= 9", "busiest_router_packets_per_round <= 99"
    core, router = judge(tmp_path, write(tmp_path, "Send(me ^ 1, message)"), *claims, repeats=20)
    assert (core[0], router[0]) == (VERIFIED, "inconclusive")


@pytest.mark.long
def test_a_load_of_zero_keeps_no_bound_and_reopens_an_older_broken_one(tmp_path: Path) -> None:
    protocol = write(tmp_path, targets="[near]")
    with pytest.MonkeyPatch.context() as older:
        without_direction = load_samples._OMISSIONS["no_packets"]._replace(
            needs_per_multicast_count=False
        )
        older.setitem(load_samples._OMISSIONS, "no_packets", without_direction)
        older.setattr(provenance, "code_hash", lambda *_: "older")
        claims = f"{LOAD} <= 9", f"{LOAD} >= 1"
        (word, reason), (of_lower, _) = judge(tmp_path, protocol, *claims, repeats=10)
    assert word == "inconclusive" and "no packets crossed" in reason
    assert of_lower == "refuted"
    verdicts = testbed.load(tmp_path / "core_load/latest").verdicts
    assert [each.verdict for each in verdicts if each.claim == BOUND] == ["inconclusive"] * 2


@pytest.mark.thorough
def test_the_printed_command_refutes_a_law_by_first_copies(tmp_path, monkeypatch, capfd) -> None:
    monkeypatch.chdir(tmp_path)
    write(tmp_path, "Send(far, message)")
    command = "simulate core_load --protocol ./mine.py --set nodes=4,8,16,32,64 --set rounds=100"
    effort = ["--repeats", "10", "--seed", "1", "--no-plots"]
    assert cli.main([*command.split(), *effort, "--expect", f"{LOAD} = O(1)"]) == 4
    (line,) = (each for each in capfd.readouterr().out.splitlines() if ": testbed simulate" in each)
    assert cli.main([*shlex.split(line.partition(": testbed")[2]), *effort]) == 3
    printed = capfd.readouterr()
    assert "refuted" in printed.out and "is ignored" not in printed.err
