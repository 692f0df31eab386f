"""The error of a program that cannot work keeps the clue that its user needs."""

from __future__ import annotations

from pathlib import Path

import pytest

from testbed import errors
from tests.network.programs.test_program_habits import BIND, PRINT, flood
from tests.network.programs.test_programs import play, short_idle_times  # noqa: F401

pytestmark = [
    pytest.mark.long,
    pytest.mark.network,
    pytest.mark.in_lab,
    pytest.mark.filterwarnings("ignore:.*round_s = 0.2 is ignored"),
]


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize(
    ("changes", "cause"),
    [
        (
            {PRINT: 'source is udp and print("Invalid data, dropped"); print("tick")'},
            "no output line on that host contains the id .* it reports 'Invalid data, dropped'",
        ),
        (
            {
                "[sys.stdin, udp]": "[sys.stdin]",
                PRINT: "pass",
                BIND: f"{BIND}; import threading; threading.Thread(target=udp.recv).start()",
            },
            "has not read any of them; it reports 'TypeError: recv",
        ),
    ],
    ids=["rejects its packets", "its listener has crashed"],
)
def test_the_error_of_a_receiver_is_quoted(tmp_path: Path, changes, cause: str) -> None:
    with pytest.raises(errors.TestbedError, match=cause):
        play(tmp_path, flood(tmp_path, changes, "terminal = true"), horizon_rounds=1)


def test_a_program_that_is_never_ready_keeps_its_cause(tmp_path: Path) -> None:
    """A seed on a fixed port, and members on any port, as on a single machine."""
    bind = 'udp.bind(("127.0.0.1", 7000 * (socket.gethostname() == "h1")))'
    with pytest.raises(errors.TestbedError, match=r"not ready .* open on 127\.0\.0\.1 only"):
        play(tmp_path, flood(tmp_path, {BIND: bind}, "ready_s = 1"))


def test_a_program_without_multicasts_is_sent_to_its_experiment(tmp_path: Path) -> None:
    program = flood(tmp_path, {"[sys.stdin, udp]": "[udp]"})
    program.write_text(program.read_text().replace("delivered", "failed").replace("<id>", "<node>"))
    with pytest.raises(errors.TestbedError, match=r"not read the command .* failure_detection"):
        play(tmp_path, program, horizon_rounds=1)
