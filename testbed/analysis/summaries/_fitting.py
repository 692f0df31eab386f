"""Fits sentences into the three lines of a headline: the important ones first, and each in the
longest wording that has room."""

from __future__ import annotations

import re
import textwrap
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from itertools import product

from testbed.analysis.summaries.figures import Row

LINES, COLUMNS = 3, 80

BOUNDS, CAVEAT, FAILURE, MORE_FAILURES, FINDING = range(5)
FAULTS, SECOND_FINDING, REMARK, FURTHER_FINDING = range(5, 9)
"""The ranks of sentences. Up to `SECOND_FINDING`, they are shortened to make room for each other.
The later ones get the room that is left. A `CAVEAT` changes the meaning of the findings, so it gets
its room before they do."""

_MAX_SHORTENED = 6
"""All combinations of their wordings are tried, and more sentences never fit anyway."""


@dataclass(frozen=True, eq=False)
class Sentence:
    rank: int
    wordings: Sequence[str]
    """From the longest to the shortest, without the `conditions`."""
    conditions: str = ""
    """Such as `at 20% loss`."""
    rows: Sequence[Row] = ()
    is_remark: bool = False
    """Whether it stands below the table if the headline has no room for it."""
    summary: Sequence[str] = ()
    """The wordings of a short sentence that then takes its place."""
    sequel: Sentence | None = None
    """A sentence without which this one would mislead. If only one fits, the `summary` stands for
    both."""
    follows_failure: bool = False
    """Whether it refers to the sentence on the worst cell, and so cannot follow a summary."""
    may_continue: bool = False
    """Whether its conditions can be left out after a sentence with the same ones."""

    @property
    def can_fit(self) -> bool:
        """Whether a headline without other sentences has room for it."""
        return bool(self.summary) or _has_room(_render({self: self.wordings[-1]}))


@dataclass(frozen=True)
class Answer:
    headline: str
    remarks: Sequence[str]
    """Sentences that belong below the table, because the headline has no room for them."""
    rows: Sequence[Row]
    """The rows that the headline's findings are about."""


def fit(sentences: Sequence[Sentence]) -> Answer:
    """Chooses the sentences by their ranks, and for each the longest wording that has room."""
    chosen: dict[Sentence, str] = {}

    def render(wordings: Mapping[Sentence, str]) -> str:
        return _render({each: wordings[each] for each in sentences if each in wordings})

    def add(sentence: Sentence, wordings: Sequence[str]) -> None:
        if sentence.follows_failure and not any(each.summary for each in chosen):
            return
        for text in wordings:
            if _has_room(render(chosen | {sentence: text})):
                chosen[sentence] = text
                return

    sentences, ranked = [*sentences], sorted(sentences, key=lambda sentence: sentence.rank)
    for sentence in ranked:
        if sentence.rank <= SECOND_FINDING and len(chosen) < _MAX_SHORTENED:
            add(sentence, sentence.wordings[-1:])
            if sentence.sequel:
                add(sentence.sequel, sentence.sequel.wordings[-1:])
                if sentence.sequel not in chosen:
                    chosen.pop(sentence, None)
            if sentence.summary and sentence not in chosen:
                summary = Sentence(sentence.rank, sentence.summary)
                sentences.insert(sentences.index(sentence), summary)
                add(summary, summary.wordings)
    # The squares prefer two sentences that lose a little to one that loses much.
    choices = product(*(enumerate(sentence.wordings) for sentence in chosen))
    for choice in sorted(choices, key=lambda each: sum(index**2 for index, _ in each)):
        longer = {sentence: text for sentence, (_, text) in zip(chosen, choice, strict=True)}
        if _has_room(render(longer)):
            chosen = longer
            break
    for sentence in ranked:
        if sentence.rank > SECOND_FINDING:
            add(sentence, sentence.wordings)
    left_out = [each for each in sentences if each.is_remark and each not in chosen]
    return Answer(
        render(chosen),
        [_render({each: each.wordings[0]}) for each in left_out],
        [row for each in chosen for row in each.rows],
    )


def join_clauses(clauses: Sequence[str]) -> str:
    """`this, that, and the third`."""
    return ", and ".join(filter(None, [", ".join(clauses[:-1]), *clauses[-1:]]))


def _render(wordings: Mapping[Sentence, str]) -> str:
    texts, before = [], ""
    for sentence, text in wordings.items():
        if sentence.conditions and not (sentence.may_continue and sentence.conditions == before):
            text = f"{sentence.conditions}, {text}"
        texts.append(_as_sentence(text))
        before = sentence.conditions
    return " ".join(texts)


def _has_room(text: str) -> bool:
    """It breaks lines as the terminal does."""
    if len(text) > LINES * (COLUMNS + 1):
        return False
    lines = textwrap.wrap(text, COLUMNS, break_long_words=False, break_on_hyphens=False)
    return len(lines) <= LINES and all(len(line) <= COLUMNS for line in lines)


def _as_sentence(text: str) -> str:
    """Names that are no words, such as `push_pull` and `srm`, keep their first letter."""
    is_name = re.match(r"\w*_|[^\Waeiouy]{2,}\b", text)
    return f"{text}." if is_name else f"{text[0].upper()}{text[1:]}."
