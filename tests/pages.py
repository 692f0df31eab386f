"""The steps that a page of the manual asks of its reader, in their order."""

from __future__ import annotations

import re
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).parents[1]

_STEPS = re.compile(
    r"(?:[Tt]his|[Ss]ave (?:it|them)[^`.\n]*) as `(?P<name>[^`]+)`:"
    r"\n\n```\w*\n(?P<text>(?s:.*?))```"
    r"|```(?s:.*?)```"
    r"|Try `(?P<tried>[^`]+)` there"
    r"|copy `(?P<source>[^`]+)` to `(?P<copy>[^`]+)`"
    r"|(?<!\| )`(?P<inline>testbed \w+ [^`]+)`"
    r"|(?<=\n\n)(?P<block>(?:    [a-z.].*\n)+)"
)
"""Indented commands begin with a small letter or a dot; output begins with a capital."""

PROMPT = "mininet> "
SEED = "--seed=1"
"""For a page's validations. With a random seed, chance sometimes leaves a true claim open."""
VALIDATE = f"make validate VALIDATE_FLAGS={SEED}"


@dataclass(frozen=True)
class Step:
    """A command of the shell, and what the reader then types into it."""

    command: str
    typed: str = ""


def steps(page: str) -> list[Step]:
    """All but the commands in tables, which need files of the reader's own."""
    found: list[Step] = []
    tried = ""
    for each in _STEPS.finditer((ROOT / page).read_text(encoding="utf-8")):
        if each["name"]:
            found.append(Step(f"cat >{each['name']}", each["text"]))
        elif each["copy"]:
            found.append(Step(f"cp {each['source']} {each['copy']}"))
        elif each["inline"]:
            found.append(Step(each["inline"]))
        elif each["tried"]:
            tried = f"{each['tried']}\n"
        elif each["block"]:
            for line in map(str.strip, each["block"].splitlines()):
                if line.startswith(PROMPT):
                    last = found.pop()
                    found.append(Step(last.command, f"{last.typed}{line.removeprefix(PROMPT)}\n"))
                else:
                    found.append(Step(line.partition("  #")[0].strip()))
            if tried:  # the sentence stands before the command that opens the command line
                found[-1], tried = Step(found[-1].command, tried), ""
    return found


def commands_in_tables(page: str) -> list[str]:
    return re.findall(r"\| `(testbed [^`]+)` \|", (ROOT / page).read_text(encoding="utf-8"))
