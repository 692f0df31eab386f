"""The words after `netem` in a command of `tc`, as an impairment. Source: tc-netem(8)."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Any

from topologies.parts.errors import GraphError
from topologies.parts.impairments import PERFECT, Impairment, convert_tclink_options

DEFAULT_LIMIT = 1000
"""The packets that netem holds if the command has no `limit`."""

_NAMES = (
    *("limit", "latency", "delay", "loss", "drop", "reorder", "corrupt", "duplicate"),
    *("distribution", "rate"),
)
"""`tc` takes the first name that begins with the word."""
_NUMBER = r"\+?((?:\d+\.?\d*|\.\d+)(?:e[-+]?\d+)?)"
_RATE = re.compile(rf"{_NUMBER}(?:([kmgt]?)(i?)(bit|bps))?")
_SIZE = re.compile(rf"{_NUMBER}([kmg]?)b?")


def parse(words: Sequence[str], before: Impairment = PERFECT) -> Impairment:
    """Returns the impairment that the words after `netem` describe. Raises GraphError for words
    that no impairment can stand for.

    As in the kernel, a change keeps the rate and the corruption from `before`.
    """
    fields: dict[str, Any] = {"rate_mbit": before.rate_mbit, "corrupt_ratio": before.corrupt_ratio}
    options: list[list[str]] = []
    for word in map(str.lower, words):
        name = next((name for name in _NAMES if name.startswith(word)), None)
        begins = word[:1].isalpha() and bool(options) and len(options[-1]) > 1
        if name or begins or not options:
            options.append([name or word])
        else:
            options[-1].append(word)
    for option in options:
        fields |= _parse_option(option)
    return Impairment(**fields)


def _parse_option(option: list[str]) -> dict[str, Any]:
    match option:
        case ["limit", text] if size := _SIZE.fullmatch(text):
            return {"queue_packets": int(float(size[1]) * 1024 ** " kmg".index(size[2] or " "))}
        # The kernel ignores a correlation of the jitter, see testbed.emulator.shaping.netem.
        case ["delay" | "latency", *times] if 1 <= len(times) <= 3:
            timed = convert_tclink_options(dict(zip(("delay", "jitter"), times, strict=False)))
            return {"delay_ms": timed.delay_ms, "jitter_ms": timed.jitter_ms}
        case ["distribution", name]:
            return {"jitter_distribution": name}
        case ["rate", text] if rate := _RATE.fullmatch(text):
            scale = (1024 if rate[3] else 1000) ** " kmgt".index(rate[2] or " ")
            bits = float(rate[1]) * scale * (8 if rate[4] == "bps" else 1)
            return {"rate_mbit": bits / 1e6 or None}
        case ["loss", "gemodel", *shares] if 1 <= len(shares) <= 4:
            return _convert_gemodel(*map(_parse_percent, shares))
        case ["loss", "random", *shares] | ["drop", *shares]:
            return _parse_option(["loss", *shares])
        case ["loss" | "reorder" | "corrupt" | "duplicate" as name, share, *more] if (
            share != "state"
        ):
            if any(map(_parse_percent, more)):
                remedy = "; use `loss gemodel` for burst loss" if name == "loss" else ""
                raise GraphError(f"`{' '.join(option)}`: remove the correlation{remedy}")
            return {f"{name}_ratio": _parse_percent(share)}
    raise GraphError(f"`{' '.join(option)}`: not supported; correct or remove it")


def _convert_gemodel(
    worsens: float, ends: float | None = None, bad: float = 1.0, good: float = 0.0
) -> dict[str, Any]:
    ends = 1 - worsens if ends is None else ends
    if not (worsens and ends):
        return {"loss_ratio": bad if worsens else good}
    mean = (worsens * bad + ends * good) / (worsens + ends)
    spells = {"burst_packets": 1 / ends, "bad_loss_ratio": bad, "good_loss_ratio": good}
    return {"loss_ratio": mean, **spells}


def _parse_percent(percent: str) -> float:
    return convert_tclink_options({"loss": percent}).loss_ratio
