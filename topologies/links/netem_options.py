"""Reads netem's options as an impairment, from a `tc` command or from Mininet's `TCLink`.

Source: tc-netem(8), and `TCIntf.delayCmds` of Mininet 2.3.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Mapping, Sequence
from typing import Any

from topologies.links.impairments import PERFECT, Impairment, combine_in_series
from topologies.model.errors import GraphError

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
_AMOUNT = re.compile(rf"{_NUMBER} *([mu]?s|%|)(?:ecs?)?")
_SPACE_BEFORE_UNIT = re.compile(r"(?<=\d) +(?=[mu]?s(ecs?)?\b)", re.IGNORECASE)
_MS = {"s": 1e3, "ms": 1.0, "us": 1e-3, "": 1e-3}
"""The units of a time, as `tc` reads them, in milliseconds."""
_PERCENT = {"": 1, "%": 1}


def convert_tclink_options(options: Mapping[str, Any]) -> Impairment:
    """Returns the impairment that the options of Mininet's `TCLink` stand for. Raises GraphError.

    `bw=10, delay="5ms", loss=2` are a rate of 10 Mbit/s, a delay of 5 ms and a loss of 0.02. Other
    options are left out.
    """
    bandwidth = Impairment(rate_mbit=_parse_amount("bw", options.get("bw"), {"": 1}) or None)
    return combine_in_series([bandwidth, parse(format_tclink_options(options))])


def format_tclink_options(options: Mapping[str, Any]) -> list[str]:
    """Returns the words that netem gets for the options of a `TCLink`. Raises GraphError.

    Mininet pastes `delay` and `jitter` into a shell command, so they may contain quotes and further
    options, as in "5ms 1ms distribution normal".
    """
    words = []
    delay, jitter = options.get("delay"), options.get("jitter")
    if delay is not None or jitter:
        times = _SPACE_BEFORE_UNIT.sub("", f"{delay or 0} {jitter or ''}")
        try:
            words += ["delay", *shlex.split(times)]
        except ValueError:
            raise GraphError(f"delay = {times.strip()!r}: close or remove the quote") from None
    if _parse_percent(options.get("loss")):
        words += ["loss", str(options["loss"]).replace(" ", "")]
    if (limit := options.get("max_queue_size")) is not None:
        words += ["limit", str(int(_parse_amount("max_queue_size", limit, {"": 1})))]
    return words


def format_loss(impairment: Impairment) -> list[str]:
    """Returns the words of netem for the loss of an impairment, with its bursts."""
    words, ratios = ["loss"], [impairment.loss_ratio]
    if impairment.burst_packets is not None:
        words.append("gemodel")
        ratios = [*impairment.transition_probabilities]
        ratios += [impairment.bad_loss_ratio, impairment.good_loss_ratio]
    return [*words, *(f"{ratio * 100:.12g}%" for ratio in ratios)] if impairment.loss_ratio else []


def format_further_options(impairment: Impairment) -> list[str]:
    """Returns the words of netem for the fields that a `TCLink` of Mininet lacks, except bursts."""
    words = []
    if impairment.jitter_distribution != "uniform":
        words += ["distribution", impairment.jitter_distribution]
    for name in ("reorder", "duplicate", "corrupt"):
        if ratio := getattr(impairment, f"{name}_ratio"):
            words += [name, f"{ratio * 100:.12g}%"]
    return words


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
        case ["delay" | "latency", delay, jitter, correlation]:
            _parse_percent(correlation, "correlation")
            return _parse_option(["delay", delay, jitter])
        case ["delay" | "latency", *times] if 1 <= len(times) <= 2:
            named = zip(("delay", "jitter"), times, strict=False)
            return {f"{name}_ms": _parse_amount(name, time, _MS) for name, time in named}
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
            return {f"{name}_ratio": _parse_percent(share, name)}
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


def _parse_percent(value: Any, name: str = "loss") -> float:
    percent = _parse_amount(name, value, _PERCENT)
    if percent > 100:
        raise GraphError(f"{name} = {value}: give a percentage from 0 to 100")
    return percent / 100


def _parse_amount(name: str, value: Any, units: Mapping[str, float]) -> float:
    """Returns the number in an option times the factor of its unit; 0 for None."""
    match = _AMOUNT.fullmatch(str(value or 0).strip().lower())
    if match is None or match[2] not in units:
        known = " or ".join(unit for unit in units if unit) or "none"
        raise GraphError(f"{name} = {value!r}: use a non-negative number; units: {known}")
    return float(match[1]) * units[match[2]]
