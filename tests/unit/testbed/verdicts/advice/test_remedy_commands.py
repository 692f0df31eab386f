"""Each kind of suggested command decides a claim whose answer is known.

`test_claimed_laws.py` runs the commands that add a size or lengthen saturated runs.
"""

import json
import shlex
from pathlib import Path

import pytest

import testbed
from testbed.analysis.queries.cell_conditions import read_conditions
from testbed.cli import main
from testbed.experiment.expect.bound import Bound
from testbed.experiment.plan import void_reasons
from testbed.experiment.plan.batches import batches
from testbed.runner.simulation import events
from testbed.verdicts.advice.remedies import change_to_per_multicast
from testbed.verdicts.bounds import samples
from testbed.verdicts.selection import arm_rows

pytestmark = [pytest.mark.long, pytest.mark.filterwarnings("ignore::testbed.errors.Notice")]

HOLDS, REFUTED, OPEN = 0, 3, 4
STAR = '''"""The source sends copies to all hosts but `skipped`, in its first round or at once."""
from dataclasses import dataclass
from agents.api import Deliver, Message, Protocol, Send
from agents.options import option

class Data(Message):
    __slots__ = ()

@dataclass(frozen=True)
class StarOptions:
    copies: int = option(1)
    skipped: int = option(0)
    waits: bool = option(True)

class Star(Protocol):
    Options, MESSAGES, sends, seen = StarOptions, (Data,), (), False

    def multicast(self, payload, now):
        id, kept = self.new_id()
        others = [n for n in range(self.view.nodes) if n != self.view.me][self.options.skipped :]
        self.sends = [Send(n, Data(*id, body=payload)) for n in others] * self.options.copies
        return [kept, Deliver(id), *(() if self.options.waits else self.on_round(0, now))]

    def on_round(self, k, now):
        sends, self.sends = self.sends, ()
        return sends

    def on_message(self, message, sender, now):
        seen, self.seen = self.seen, True
        return [] if seen else [Deliver(message.id)]

    def is_gossiping(self):
        return bool(self.sends)
'''
RESYNC = '''"""Every 10 s, each host sends the multicast to a host in the other subnet."""
from agents.api import Send, SetTimer
from agents.protocols.push import Push

class Resync(Push):
    copies = ()

    def on_start(self, now):
        return [SetTimer("resync", now + 10)]

    def on_message(self, message, sender, now):
        self.copies = [Send(self.view.me ^ self.view.nodes // 2, message)]
        return super().on_message(message, sender, now)

    def on_timer(self, name, now):
        return [*self.copies, SetTimer("resync", now + 10)]
'''
PUSH, PULL = (f"latency --protocol ./star.py --protocol {name}" for name in ("push", "pull"))
# Of 16 hosts, star's source sends to 15, and to 8 of them through the core. Push with a stopping
# rule sends 2 messages per host in each of ceil(2 ln 15) = 6 rounds, 8/15 of them through the core.
CASES = {
    "stopping rule": (PUSH, "most_sends < push", "push.retention=rounds", REFUTED, 15 / 12),
    "total for a rate": (PUSH, "core_packets_per_round < push", "added_core", HOLDS, 8 / 102.4),
    "total after giving up": (
        f"{PUSH} --set skipped=1",
        "sends_to_last_infection < push",
        "'traffic < push'",
        HOLDS,
        14 / 192,
    ),
    "fewer hosts": (f"{PUSH} --set skipped=1", "t_last < push", "reach 90%", HOLDS, None),
    "delay and fewer hosts": (
        f"{PUSH} --set skipped=2 --set waits=false",
        "seconds_to_all > push",
        "80%",
        REFUTED,
        None,
    ),
    # Pull sends at least one message per host and round, and star 15 * copies / 16 in total.
    "last delivery": (
        f"{PULL} --set copies=20",
        "traffic < pull",
        "traffic_to_last",
        REFUTED,
        None,
    ),
    # Push sends about 102 packets over a core link, and pull over 8 per round for 20 rounds.
    "rate without a stopping rule": (
        "latency --protocol push --protocol pull --set protocol.push.retention=rounds "
        "--set topology=hierarchy --set linger_rounds=20",
        "busiest_link_packets_per_round < pull",
        "'busiest_link_packets_per_multicast < pull'",
        HOLDS,
        None,
    ),
    "longer count": (PULL, "most_sends < 1.3 * pull", "linger_rounds", HOLDS, None),
    # Until the last delivery, pull sends about 7 messages per host, and push about 3.
    "endless baseline": (
        "latency --protocol pull --protocol push --set protocol.push.retention=rounds",
        "traffic < 5 * push",
        "retention=forever",
        HOLDS,
        None,
    ),
    "more runs": (
        f"{PUSH} --set retention=rounds --repeats 2",
        "traffic < push",
        "--extend",
        HOLDS,
        15 / 192,
    ),
    "longer horizon": (
        f"{PUSH} --set horizon_rounds=2",
        "rounds_to_all < push",
        "horizon_rounds=100",
        HOLDS,
        None,
    ),
    "stream": (PUSH, "data_per_message < push", "kind=stream", HOLDS, 15 / 192),
    "metric of a stream": (
        f"{PUSH} --set kind=stream",
        "rounds_to_all < push",
        "'t_last < push'",
        HOLDS,
        None,
    ),
    "other experiment": (
        "core_load --protocol push --set fan_out=1,8 --set rounds=20",
        "rounds_to_all(fan_out=8) < rounds_to_all(fan_out=1)",
        "simulate latency",
        HOLDS,
        None,
    ),
    # Topology-aware gossip sends 2 * 2 packets per round through the core, and push 32 * 8/15.
    "router's count": (
        "core_load --set rounds=200",
        "core_crossings_per_round < push",
        "core_packets",
        HOLDS,
        15 / 64,
    ),
    # Of 4 hosts, each sends 2 * 2/3 packets per round through the core, and the timer adds 1/10.
    "steady load": (
        "latency --protocol ./resync.py --set nodes=4 --set round_s=1 --set retention=forever",
        "core_packets_per_round <= 5.5",
        "simulate core_load",
        REFUTED,
        4 * (4 / 3 + 1 / 10),
    ),
    # The hosts offer 4 * 2 * 2/3 packets per round, which is more than the core link carries.
    "longer rounds": (
        "core_load --protocol push --set nodes=4 --set rounds=30 --set core=rate_mbit=0.002 "
        "--repeats 40",
        "core_packets_per_round >= 4.5",
        "round_s=",
        HOLDS,
        16 / 3,
    ),
}


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("star.py").write_text(STAR)
    Path("resync.py").write_text(RESYNC)


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize(("line", "claim", "part", "status", "ratio"), CASES.values(), ids=CASES)
def test_the_suggested_command_gets_the_known_answer(line, claim, part, status, ratio, capfd):
    def run(command):
        seed = [] if "--extend" in command else ["--seed", "1"]
        code = main([*shlex.split(command), *seed, "--no-plots", "--json"])
        return code, json.loads(capfd.readouterr().out)["verdicts"][-1]

    code, verdict = run(f"simulate --set nodes=16 --repeats 10 {line} --expect '{claim}'")
    assert code == OPEN and part in verdict["remedy"], verdict
    code, verdict = run(verdict["remedy"].partition(": testbed ")[2])
    assert code == status, verdict
    assert ratio is None or verdict["measured"] == pytest.approx(ratio, rel=0.1)


@pytest.mark.thorough
def test_sequential_runs_decide_a_claim_on_runs_that_shared_their_faults(monkeypatch, capfd):
    monkeypatch.setattr(events, "batches", lambda *arguments, simulated: batches(*arguments))
    line = "latency --protocol ./star.py --set dead_ratio=0.25 --set concurrent=10"
    case = line, "mean most_sends >= 10", "concurrent=1", HOLDS, 15
    test_the_suggested_command_gets_the_known_answer(*case, capfd)


@pytest.mark.thorough
def test_virtual_time_decides_a_claim_on_runs_that_were_late(monkeypatch, capfd):
    def make_rows(runs, tables, index):
        rows = arm_rows(runs, tables, index)
        is_late = read_conditions(tables)[0].run.clock != "skip"
        return rows.assign(voided=True, causes=void_reasons.LATE) if is_late else rows

    monkeypatch.setattr(samples, "arm_rows", make_rows)
    case = "latency --protocol ./star.py", "mean most_sends >= 5", "clock=skip", HOLDS, 15
    test_the_suggested_command_gets_the_known_answer(*case, capfd)


def test_a_suggestion_says_if_it_replaces_bytes_with_packets():
    for metric, differs in ("core_mbit_per_second", True), ("core_packets_per_round", False):
        bound = Bound(metric, most=1, baseline="push")
        action = change_to_per_multicast(bound, "added_core_packets").action
        assert ("different claim" in action) == differs


@pytest.mark.thorough
def test_python_gets_the_stopping_rule_as_a_keyword_and_the_verdict_names_it():
    def simulate(**keywords):
        keywords |= {"protocols": ["./star.py", "push"], "expect": "traffic < push", "seed": 1}
        return testbed.simulate("latency", nodes=16, repeats=6, plots=False, **keywords).verdicts[
            -1
        ]

    rule = {"protocol.push.retention": "rounds"}
    assert simulate().remedy.endswith(f"settings={rule}")
    assert "push stops by the rule retention=rounds" in simulate(settings=rule).notes
