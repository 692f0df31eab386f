"""What `testbed run --live` draws, by a clock and a bar of the test's own."""

from __future__ import annotations

import io

from rich.console import Console

from testbed import progress
from testbed.cli import main
from testbed.reports.terminal import live


class Clock:
    now_s = 100.0

    def __call__(self) -> float:
        return self.now_s


def test_one_multicast_is_followed_until_all_hosts_have_it() -> None:
    clock = Clock()
    watching = live.LiveProgress(progress.make_bar(Console(file=io.StringIO())), clock)
    assert "waiting" in watching.picture().plain
    watching.reached(1, 1, 4, -0.3)
    watching.reached(2, 3, 4, 1.0)  # another one, under way at the same time
    watching.reached(1, 2, 4, 3.0)
    text = watching.picture().plain
    assert text.startswith("2 of 4 hosts after 3.0 rounds")
    # A quarter of the height from round 0, half of it from round 3: a quarter of twelve rounds.
    top, bottom = text.splitlines()[5][1:], text.splitlines()[8][1:]
    assert top == " " * 15 + "█" + " " * 44
    assert bottom == "█" * 16 + " " * 44
    watching.reached(1, 4, 4, 5.0)
    watching.reached(2, 4, 4, 13.0)
    text = watching.picture().plain
    assert "4 of 4 hosts after 13.0 rounds" in text and "24 rounds" in text
    assert text.splitlines()[8][1:].startswith("  █")  # what was reached before it was followed
    assert watching.picture(live.PLAIN).plain.isascii()


def test_core_load_is_the_packet_rate_since_the_last_sample() -> None:
    clock = Clock()
    watching = live.LiveProgress(progress.make_bar(Console(file=io.StringIO())), clock)
    assert watching.wants_core() and not watching.wants_core()
    watching.report_core_packets(1000)
    clock.now_s += 2
    assert watching.wants_core()
    watching.report_core_packets(1500)
    watching.report_core_packets(20)  # the first look at the next network
    watching.judged(10, 1)
    text = watching.picture().plain
    assert "core router: 250 packets per second" in text
    assert "runs finished: 10, 1 of them discarded" in text


def test_nothing_is_shown_where_standard_error_is_no_terminal(capfd) -> None:
    with live.show_live_progress() as shown:
        shown.reached(1, 1, 4, 0.0)
        assert not shown.wants_core()
    assert capfd.readouterr() == ("", "")
    assert main(["run", "--help"]) == 0
    assert "--live" in capfd.readouterr().out
