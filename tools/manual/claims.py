"""Writes the page of the claims from their files, and the page of verdicts from validations.

    python -m tools.manual.claims [RUN ...]

RUN is the directory of a validation. If several have judged a claim, the last one counts. Without
RUN, the page of verdicts stays as it is.
"""

from __future__ import annotations

import math
import re
import sys
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path

from testbed import claims
from testbed.analysis.stats.estimates import Interval
from testbed.claims.registry import is_main
from testbed.claims.rules import predicted_time, srm_arms, target_check
from testbed.records.schema_checks import RunError
from testbed.spelling import wrap_lines
from testbed.verdicts import assumptions as assume
from testbed.verdicts import predicted_load, rules
from testbed.verdicts.claim import Claim, Part
from testbed.verdicts.verdict import SUPPORTED
from tools.manual import lecture, markdown, verdicts_page

PAGE = markdown.REFERENCE / "claims.md"

HEAD = f"""{markdown.format_header("Claims", "testbed/claims/")}
This page states each built-in claim, and gives the rules of the main ones. See
[Verdicts](verdicts.md) for the results. Most claims come from the *lecture*, a set of slides on
epidemic multicast from a university course on distributed systems. The
[last section](#the-lecture-sentence-by-sentence) gives their slides.

[`testbed validate`](commands.md#testbed-validate) tests these claims. It skips `hierarchy` if you
change the conditions with `--set` or `--replace`.
The rules are fixed before a validation starts. Each claim has a file under `testbed/claims/` that
begins with its ID, and gives its estimator, the predictions and the rationale for its ranges.

The claims of a family share one [error rate](../internals/statistics.md#error-rates). A claim that
is not listed here forms a family of its own.
"""
_RULES = f"""## Shared rules

N or n is the number of nodes, b is the fan-out, and c sets how long nodes gossip (c ln n rounds).
A node is *infected* once it has the multicast. A *growth exponent* is the slope of a quantity
against N on log-log axes: 0 if the quantity is constant, and 1 if it is linear. In a *saturated*
run, every node spreads the multicast. A predicted load accounts for packets that are lost earlier.

**Parts.** A claim consists of parts that are tested separately, such as its growth rate (`form`)
and its constant factor (`constant`). A part *holds* if its confidence interval lies inside the
accepted range, and is *refuted* if the interval lies outside. Otherwise it is *open*
(inconclusive). A value that is averaged over network sizes is also tested at each size. The
claim's title holds only if all parts shown in **bold** hold. A *check* verifies the experiment
itself, and a failed check prevents the claim from holding.

**Evidence.** *Emulated* evidence comes from running the protocol on emulated hosts. *Simulated*
evidence comes from running it in the simulator, or from sampling a *model* of its rounds when
millions of nodes or thousands of runs are needed. A *reference model* is an independent
implementation that supplies a prediction. A claim uses both emulated and simulated evidence, unless
this page lists only one.

**The O(log N) rule.** Logarithmic growth holds if the growth exponent is at most
{rules.EXPONENT_SUPPORTS:g} and
[log N fits the data](../internals/statistics.md#growth-in-built-in-claims).
It is refuted if the exponent exceeds {rules.EXPONENT_REFUTES:g}, or if significantly fewer than 95%
of the runs finish at some size. If the reference model predicts a higher exponent for your network
than for two equal subnets, C1 and C12 raise both limits by the difference. So does C5 on networks
with additional impairments.

**The target check.** Many claims assume that a node contacts b targets per round, chosen
independently of other nodes and earlier rounds. The choice is either *uniform* over all other
nodes, or *nested* as in [topology_aware](protocols.md#topology_aware). The part
`{target_check.CHECK}` verifies this. It allows at most {target_check.PART.margin.high:g} for the
{target_check.PART.reason}.
A claim's section lists the protocols that are checked. They must choose uniformly, unless they are
marked as nested.

**Requirements.** Runs that do not meet a claim's requirements get no verdict, and the output names
the unmet requirement. The *horizon* is a run's time limit.
No claim applies to runs with `transport = "tcp"`. This page uses the
following names for common requirements:
"""
_REQUIREMENT_SETS = {
    "no congestion": (assume.SPARE_CAPACITY,),
    "prompt delivery": (assume.NO_DUPLICATES, *assume.INSTANT),
    "independent loss": (assume.NO_BURSTS, assume.NO_CORRUPTION),
    "ideal network": assume.UNDISTURBED,
    "clean links": assume.CLEAN_LINKS,
    "uniform loss": assume.LOSS_RATIO_ONLY,
    "light receiver loss": (
        assume.LOSS_AFTER_CORE,
        assume.UNIFORM_LOSS,
        assume.loss_up_to(0.1),
        assume.NO_FAULTS,
    ),
    "fast IP multicast": (
        assume.WIRED,
        assume.ONE_PACKET,
        assume.NO_DUPLICATES,
        assume.NO_QUEUES,
        assume.delay_up_to(60),
    ),
    "SRM star": srm_arms.STAR,
    "shared outage": srm_arms.BY_ALL,
    "complete spread": assume.SPREADS_TO_ALL,
    "ideal spread": (
        *assume.UNDISTURBED,
        assume.KEEP_GOSSIPING,
        assume.LONG_HORIZON,
        predicted_load.HAS_FAN_OUT,
    ),
    "synchronous model": assume.IN_STEP,
    "unsynchronised model": predicted_time.MODELLED,
    "saturated load": assume.SATURATED,
    "saturated core": (
        *assume.SATURATED,
        predicted_load.USED_CORE,
        predicted_load.INDEPENDENT_LOSS,
    ),
}
LECTURE = """
## The lecture, sentence by sentence

This table maps the lecture's statements to the claims and parts that test them. It omits
definitions, questions to the audience, and systems that the testbed does not model.

"""
WIDTH = 110
_PARAPHRASE = re.compile(r'(?<="): [^;]+')
"""What a source says after the title of a slide. The table of the lecture's statements has it."""
_RESTATED = {
    "nodes gossip forever (retention = forever)",
    "nodes gossip forever while latency is measured",
    "there are no faults or queues, and the checks also need equal loss on all paths and no delay",
    "no packets are lost, and no node stops before the measured round",
    "each datagram is lost independently, with an end-to-end probability of 1/2",
    "rounds are synchronous, all nodes answer, and no packets are lost",
    "rounds are synchronous, each node makes one call per round, all nodes answer, and no packets "
    "are lost",
    "timers are not synchronised, no packets are lost, and no node stops",
    "one sender sends a separate copy to each receiver, and no packets are lost",
    "the network has a core of one or more routers",
    "the network has at least two subnets, and the load is measured at a core of one or more "
    "routers",
    "the load is measured per round, not per multicast",
    "every node spreads the multicast (saturated rounds)",
    "every node spreads the multicast while the constant load is measured (saturated rounds)",
    "each message is one packet, and the prediction accounts for loss before the core",
    "the prediction accounts for loss before the core",
}
"""Assumptions that the page omits, because the claim's statement, its requirements or the shared
rules say the same. A sentence that is reworded in its claim appears on the page again."""
_FURTHER = """## Further claims

These claims belong to the case studies, or check the testbed itself. Their files in
`testbed/claims/studies/` give their sources, assumptions and accepted ranges, and
`testbed validate NAME --details` prints the decision rules. The results of `limits` are under
[Verdicts](verdicts.md#where-the-claims-stop-holding). `pbcast` and `usenet` use only emulated
evidence.
"""


def make_claims_page() -> str:
    """Returns the Markdown page that describes all registered claims."""
    by_id = _load_claims()
    families: dict[str, list[str]] = {}
    for claim in by_id:
        families.setdefault(claim.family, []).append(claim.id)
    members = ((family, ", ".join(ids)) for family, ids in families.items() if len(ids) > 1)
    requirements = (
        (f"*{name}*", _join_requirements(group, defining=name))
        for name, group in _REQUIREMENT_SETS.items()
    )
    further = ((f"`{each.id}`", each.statement) for each in by_id if not is_main(each))
    sections = [
        HEAD,
        markdown.format_table(("Family", "Claims"), members),
        _RULES,
        markdown.format_table(("Name", "Requirements"), requirements),
        *map(_format_claim_section, filter(is_main, by_id)),
        _FURTHER,
        markdown.format_table(("Claim", "Statement"), further),
    ]
    return "\n".join(sections) + LECTURE + lecture.make_table(by_id) + "\n"


def _load_claims() -> list[Claim]:
    return [claims.load(name).CLAIM for name in claims.names()]


def _format_claim_section(claim: Claim) -> str:
    choices = ", ".join(
        f"`{protocol}`"
        + ("" if choice.law == "uniform" else f" ({choice.law})")
        + ("" if choice.steady else " (at most b targets per round)")
        for part in claim.parts.values()
        for protocol, choice in part.choices.items()
    )
    setup = [_capitalize(each) for each in claim.assumptions if each not in _RESTATED]
    sources = _list_other_sources(claim)
    items = []
    if sources:
        label = "Other sources" if lecture.list_slides(claim) else "Source"
        items.append(_format_list_item(label, "; ".join(sources)))
    if setup:
        items.append(_format_list_item("Setup", ". ".join(setup)))
    items += _list_requirements(claim)
    if choices:
        items.append(_format_list_item("Target check", choices))
    if len(claim.evidence) == 1:
        items.append(_format_list_item("Evidence", f"{claim.evidence[0]} only"))
    return "\n".join(
        [
            f"## {claim.id}: {claim.title}\n",
            "\n".join(wrap_lines(claim.statement, WIDTH)) + "\n",
            *items,
            "",
            _tabulate_parts(claim),
        ]
    )


def _list_other_sources(claim: Claim) -> list[str]:
    """Returns a claim's sources, except the slides under which the lecture's table lists it."""
    slides = {f'"{each}"' for each in lecture.list_slides(claim)}
    sources = _PARAPHRASE.sub("", claim.source).split("; ")
    return [each for each in sources if each.removeprefix("lecture, ") not in slides]


def _capitalize(text: str) -> str:
    """Capitalizes a sentence, unless it starts with one of the variables b, c and n."""
    return text if text.startswith(("b ", "c ", "n ")) else text[:1].upper() + text[1:]


def _list_requirements(claim: Claim) -> Iterator[str]:
    """Yields a list item for the claim's requirements, and one for each group of parts that have
    the same additional requirements."""
    if claim.requires:
        yield _format_list_item("Requirements", _join_requirements(claim.requires))
    parts: dict[str, list[str]] = {}
    for name, part in claim.parts.items():
        if more := [each for each in part.requires if each not in claim.requires]:
            parts.setdefault(_join_requirements(more, claim.requires), []).append(f"`{name}`")
    for text, names in parts.items():
        yield _format_list_item(f"Requirements for {', '.join(names)}", text)


def _join_requirements(
    requirements: Iterable[assume.Assumption],
    stated: Iterable[assume.Assumption] = (),
    defining: str = "",
) -> str:
    """Lists the requirements, using the name of a set wherever all of its members are required.
    Members may also be among the requirements that are already `stated`. The set that the
    list is `defining` is not used."""
    remaining = list(dict.fromkeys(each.text for each in requirements))
    required = {*remaining, *(each.text for each in stated)}
    names = []
    for name, group in sorted(_REQUIREMENT_SETS.items(), key=lambda item: -len(item[1])):
        members = {each.text for each in group}
        is_shorter = len(members.intersection(remaining)) >= min(2, len(members))
        if name != defining and members <= required and is_shorter:
            names.append(f"*{name}*")
            remaining = [text for text in remaining if text not in members]
    return "; ".join([*names, *map(_format_setting, remaining)])


def _format_setting(requirement: str) -> str:
    """Writes a requirement on one setting as code, so that "sources is one" is not read as
    English. Other requirements are unchanged."""
    if match := re.fullmatch(r"(?!there)(\w+) is (at least )?(.+)", requirement):
        name, at_least, values = match.groups()
        return f"`{name} {'>=' if at_least else '='} {values.replace(' or ', '` or `')}`"
    return requirement


def _tabulate_parts(claim: Claim) -> str:
    """Returns the table of a claim's parts, except the check of its targets."""
    essential = [each if isinstance(each, str) else each[0] for each in claim.rests_on]
    rows = []
    for name, part in claim.parts.items():
        if not part.choices:
            label = f"**{name}**" if name in (essential or claim.parts) else name
            rows.append((label, _describe_part(part), _format_margin(part.margin)))
    return markdown.format_table(("Part", "Measured value", "Accepted range"), rows)


def _describe_part(part: Part) -> str:
    """Says what a part measures. Its rationale is shown only if it is not expected to hold."""
    text = part.reason.partition(". Rationale: ")[0]
    if part.expected != SUPPORTED:
        text = f"{part.reason}. Expected verdict: {part.expected}"
    return f"{text} ({part.source})" if part.source else text


def _format_list_item(name: str, text: str) -> str:
    return f"- **{name}:** {text}."


def _format_margin(margin: Interval) -> str:
    if math.isinf(margin.low):
        return f"at most {margin.high:.4g}"
    if math.isinf(margin.high):
        return f"at least {margin.low:.4g}"
    return f"{margin.low:.4g} to {margin.high:.4g}"


def main(arguments: Sequence[str]) -> int:
    """Writes the pages. `arguments` are run directories. Returns 2 if one has no verdicts."""
    if arguments:
        try:
            page = verdicts_page.make_verdicts_page_from_runs([Path(each) for each in arguments])
        except RunError as error:
            print(f"testbed: {error}", file=sys.stderr)
            return 2
        PAGE.with_name("verdicts.md").write_text(page, encoding="utf-8")
    PAGE.write_text(make_claims_page(), encoding="utf-8")
    return 0


if __name__ == "__main__":
    raise SystemExit(main(sys.argv[1:]))
