"""Advice names only what the user can change."""

from typing import Any

from testbed.verdicts.advice.remedies import Change
from testbed.verdicts.advice.remedy_text import describe_remedy


def test_a_script_is_advised_to_wait_instead_of_setting_a_time_limit() -> None:
    rows: Any = [{"live": True, "round_s": 0.5}]
    advice = describe_remedy(Change("Let them run longer", {"horizon_rounds": 201}), rows)
    assert advice == "Let them run longer: call multicast().wait(timeout_s=101)"
