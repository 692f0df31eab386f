"""The line `faults:` says what happened to which hosts, and when."""

from __future__ import annotations

import pytest

from testbed.analysis.queries.conditions import Conditions
from testbed.evaluation.rows import fault_names
from testbed.experiment.faults import KINDS, Fault
from testbed.experiment.faults.weather import Row
from testbed.summary.conditions import fault_line

SENTENCES = {
    "50% of the hosts crash at the start": Fault("kill", at_round=0, nodes=0.5),
    "100% of the hosts of s2 crash at round 2": Fault("kill", at_round=2, nodes=1.0, within="s2"),
    "1 random host crashes at 20 s, and restarts 45 s later": Fault(
        "kill", at_s=20, for_s=45, nodes=1
    ),
    "20% of the remaining hosts crash in each round": Fault("kill", each_round=0.2, nodes="all"),
    "the source leaves when 50% of the hosts have the multicast": Fault(
        "leave", at_infected=0.5, nodes="source"
    ),
    "all hosts restart at 2 s, if dead": Fault("restart", at_s=2),
    "h1 and h8 are paused, from round 3 for 1 round": Fault(
        "pause", at_round=3, for_rounds=1, nodes=(0, 7)
    ),
    "h2 resumes at a random time between rounds 1 and 5, if paused": Fault(
        "resume", between_rounds=(1, 5), nodes=(1,)
    ),
    "the host after the source runs for only 20% of every 0.1 s, from 4 s": Fault(
        "slow", at_s=4, nodes="source+1", share=0.2
    ),
    "3 random hosts (including the source) forward no payload, from the start": Fault(
        "drop", at_s=0, nodes=3, source="included"
    ),
    "the clock of h1 jumps by -30 s at 1 s": Fault("clock_step", at_s=1, nodes=(0,), seconds=-30),
    "bit 31 flips in the data of 1 random host at 1 s": Fault("flip", at_s=1, nodes=1, bit=31),
    "the link r0-r1 is down, from 1 s, with new routes after 0.5 s": Fault(
        "link_down", at_s=1, link="r0-r1", reroute_s=0.5
    ),
    "the link above r1 is up again at 2 s": Fault("link_up", at_s=2, router="r1"),
    "the links of 2 random hosts are down for 50% of every 0.4 s, from 1 s": Fault(
        "flap", at_s=1, nodes=2, share=0.5, period_s=0.4
    ),
    "the hosts of s1 are cut off from the rest, from the start for 10 rounds": Fault(
        "partition", at_round=0, for_rounds=10, sets=("s1",)
    ),
    "h1, and 2 random hosts each are cut off from the rest, from 1 s": Fault(
        "partition", at_s=1, sets=((0,), 2)
    ),
    "all partitions heal at round 5": Fault("heal", at_round=5),
    "30% of the packets at r0 are lost, from 1 s": Fault(
        "loss", at_s=1, router="r0", loss_ratio=0.3
    ),
    "all hosts crash with a probability of 5% per round, and restart after a mean of 2 rounds, "
    "from the start": Fault("churn", nodes="all", leave_ratio=0.05, away_rounds=2),
    "a weather profile changes delay_ms of the links core, from the start": Fault(
        "weather", at_s=0, profile=(Row(0, "core", (("delay_ms", 5),)),)
    ),
}


def describe(*cells: list[Fault]) -> str:
    lines = fault_line.describe_cells([Conditions(nodes=8, faults=(*own,)) for own in cells])
    return " ".join("".join(lines).split()[1:])


@pytest.mark.parametrize("sentence", SENTENCES)
def test_a_fault_has_its_hosts_and_its_time(sentence: str) -> None:
    assert describe([SENTENCES[sentence]]) == sentence


def test_a_change_by_a_script_is_not_called_a_weather_profile() -> None:
    fault = Fault("weather", at_s=0, profile=(Row(0, "core", (("loss_ratio", 0.5),)),))
    [line] = fault_line.describe_cells([Conditions(nodes=8, faults=(fault,), is_live=True)])
    assert "the script changes loss_ratio of the links core" in line


def test_each_kind_of_fault_has_a_sentence() -> None:
    assert {fault.kind for fault in SENTENCES.values()} == {*KINDS}


def test_values_that_differ_between_cells_are_alternatives() -> None:
    cells = [[Fault("kill", at_round=0, nodes=tenths / 10)] for tenths in range(8)]
    assert describe(*cells[:3]) == "0%, 10% or 20% of the hosts crash at the start"
    assert describe(*cells) == "0% to 70% of the hosts crash at the start"
    assert describe(cells[5], []) == "in some rows, 50% of the hosts crash at the start"
    assert describe(cells[0]) == describe([]) == ""


def test_a_fault_of_which_only_the_kind_is_known_gets_no_hosts_or_time() -> None:
    assert describe([Fault("kill"), Fault("loss")]) == "kill; loss"


def test_a_repeated_fault_is_said_once() -> None:
    faults = [Fault("kill", at_s=second, nodes=1) for second in range(1, 11)]
    assert describe(faults[:2]) == "1 random host crashes at 1 s and 2 s"
    assert describe(faults) == "1 random host crashes 10 times between 1 s and 10 s"


def test_a_share_beside_dead_ratio_is_of_the_live_hosts() -> None:
    later, dead = (Fault("kill", at_round=at, nodes=0.5) for at in (2, 0))
    cells = [
        Conditions(nodes=8, faults=(later,), dead_ratio=0.0),
        Conditions(nodes=8, faults=(later, dead), dead_ratio=0.5),
    ]
    assert fault_line.describe_cells(cells)[0].splitlines() == [
        "faults:  0% or 50% of the hosts crash at the start;",
        "         50% of the live hosts crash at round 2",
    ]


def test_a_long_list_of_faults_is_cut() -> None:
    faults = [Fault("pause", at_s=1, for_s=length, nodes=1) for length in range(1, 21)]
    assert describe(faults).endswith("for 7 s; manifest.json lists 13 more")


@pytest.mark.parametrize(
    ("name", "fault"),
    {
        "h8 killed": Fault("kill", at_round=0, nodes=(7,)),
        "h1-h3, h5 and h6 restarted in round 1": Fault(
            "restart", between_rounds=(0, 1), nodes=(0, 1, 2, 4, 5)
        ),
        "s1, and h8 cut off": Fault("partition", at_round=0, sets=("s1", (7,))),
        "healed in round 6": Fault("heal", between_rounds=(5, 6)),
        "link r0-r1 down": Fault("link_down", at_round=0, link="r0-r1"),
        "link h2 up in round 3": Fault("link_up", between_rounds=(2, 3), nodes=(1,)),
        "50% loss into all hosts in round 2 for 3 rounds": Fault(
            "loss", between_rounds=(1, 2), for_rounds=3, nodes="all", loss_ratio=0.5
        ),
        "links changed in round 2": Fault("weather", between_rounds=(1, 2), profile=()),
    }.items(),
)
def test_the_row_of_a_script_has_the_names_of_its_hosts(name: str, fault: Fault) -> None:
    assert fault_names.name_live_faults(Conditions(nodes=8, faults=(fault,))) == name


def test_the_time_that_a_script_chose_is_not_random() -> None:
    cell = Conditions(faults=(Fault("heal", between_rounds=(5, 6)),), is_live=True)
    assert fault_line.describe_cells([cell]) == ["faults:  all partitions heal in round 6"]


def test_alternative_lists_of_hosts_stay_apart() -> None:
    cells = [[Fault("kill", at_round=0, nodes=nodes)] for nodes in ((0,), (1, 2))]
    assert describe(*cells) == "h1 or (h2 and h3) crash at the start"
