"""The sentences of the lecture that can be judged, in its order, and the parts that judge them."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from testbed.verdicts.claim import Claim
from tools.manual.markdown import format_table


@dataclass(frozen=True)
class Sentence:
    """A sentence of the lecture in other words. `judged` names the claims that judge it, each with
    its parts."""

    slide: str
    says: str
    judged: dict[str, tuple[str, ...]]


TREES = "Tree-based Multicast Protocols"
ANALYSIS = "Analysis (contd.)"
PROPERTIES = "Properties"
FAULTS = "Fault-tolerance"
PULL = "Pull Gossip: Analysis"
TOPOLOGY = "Topology-Aware Gossip"
SYSTEMS = "Some implementations"
SUMMARY = "Summary"

SENTENCES = (
    Sentence(
        "Multicast",
        "every node receives each multicast (atomicity)",
        {"C20": ("whole", "100% receipt")},
    ),
    Sentence("Multicast", "multicasts are fast", {"C1": ("form",)}),
    Sentence(
        "Centralized",
        "one sender serves every receiver",
        {"C13": ("arrives", "load", "implosion", "latency")},
    ),
    Sentence(
        "Tree-Based",
        "a tree spreads the work, until a node fails",
        {"C14": ("depth: runs", "load: runs", "failure: runs")},
    ),
    Sentence(TREES, "ACKs or NAKs repair the losses", {"C15": ("arrives",)}),
    Sentence(
        TREES,
        "random delays and exponential backoff save SRM from NAK storms",
        {"C16": ("storm: runs", "random delays: runs", "backoff: runs")},
    ),
    Sentence(TREES, "RMTP sends ACKs to designated receivers only", {"C15": ("RMTP: source",)}),
    Sentence(
        TREES,
        "designated receivers repair the losses",
        {"C15": ("RMTP: repairs",)},
    ),
    Sentence(
        TREES,
        "there are still O(N) ACKs or NAKs",
        {"C15": ("tree", "requests: each size", "control", "heard by all", "RMTP")},
    ),
    Sentence(PROPERTIES, "push is lightweight in large groups", {"C3": ("enough",)}),
    Sentence(PROPERTIES, "push is fast", {"C1": ("form",)}),
    Sentence(
        PROPERTIES,
        "push tolerates many faults",
        {"C5": ("form",), "C6": ("reach",), "C7": ("loss alone",)},
    ),
    Sentence(
        "Epidemic Multicast Analysis",
        "the number of infected nodes follows a logistic curve",
        {"C21": ("growth", "saturation")},
    ),
    Sentence(ANALYSIS, "rounds need not be synchronised", {"C18": ("form",)}),
    Sentence(ANALYSIS, "c log n rounds are enough", {"C1": ("form", "large groups")}),
    Sentence(
        ANALYSIS,
        "by then all but n^(2-cb) nodes have the multicast",
        {"C2": ("form", "constant")},
    ),
    Sentence(
        ANALYSIS,
        "no node has sent more than c b log n messages",
        {"C3": ("enough", "within c ln n rounds", "altogether")},
    ),
    Sentence(ANALYSIS, "c and b are small, however large n is", {"C20": ("whole",)}),
    Sentence(
        "Why is log(N) low?",
        "log2 is 10 for a thousand, 32 for all IPv4 addresses",
        {"C4": ("rounds: IPv4",)},
    ),
    Sentence(
        FAULTS,
        "losing half of the packets is like halving the fan-out",
        {"C5": ("half the fan-out",)},
    ),
    Sentence(
        FAULTS,
        "the same reliability then takes twice as many rounds",
        {"C5": ("same reliability",)},
    ),
    Sentence(
        FAULTS,
        "losing half of the nodes is like halving both the group and the fan-out",
        {"C6": ("half the group",)},
    ),
    Sentence(
        FAULTS,
        "node failures then also double the number of rounds",
        {"C6": ("same reliability",)},
    ),
    Sentence(
        FAULTS,
        "an epidemic may die out, but seldom does",
        {"C7": ("possible, improbable",)},
    ),
    Sentence(
        FAULTS,
        "an epidemic rarely dies out once a few nodes are infected",
        {"C7": ("a few infected",)},
    ),
    Sentence(FAULTS, "so the analysis holds with high probability", {"C20": ("whole",)}),
    Sentence(
        PULL,
        "all forms of gossip need O(log N) rounds to reach half of the nodes",
        {"C8": ("form",)},
    ),
    Sentence(PULL, "nothing spreads faster than a tree grows", {"C8": ("bound", "no faster")}),
    Sentence(PULL, "pull is faster than push for the second half", {"C10": ("faster than push",)}),
    Sentence(
        PULL,
        "each round reduces the uninfected fraction from p to p^(k+1), which is faster than "
        "exponential",
        {"C9": ("recurrence",)},
    ),
    Sentence(PULL, "the second half of pull takes O(log log N)", {"C10": ("form", "runs")}),
    Sentence(TOPOLOGY, "random targets put a load of O(N) on the core router", {"C11": ("form",)}),
    Sentence(
        TOPOLOGY,
        "choosing mostly local targets reduces that load to O(1)",
        {"C12": ("load: constant",), "C22": ("load",)},
    ),
    Sentence(TOPOLOGY, "latency remains O(log N)", {"C12": ("time: form",)}),
    Sentence(
        SUMMARY,
        "gossip is attractive at scale and with faults",
        {"C23": ("load", "arrives", "central sender")},
    ),
    Sentence(
        SUMMARY,
        "gossip is fast, reliable, fault-tolerant, scalable and topology-aware",
        {
            "C1": ("form",),
            "C20": ("whole",),
            "C23": ("arrives", "load"),
            "C12": ("load: constant",),
        },
    ),
)


def list_slides(claim: Claim) -> set[str]:
    """Returns the titles of the slides under which the table lists a claim."""
    if claim.system:
        return {SYSTEMS}
    return {each.slide for each in SENTENCES if claim.id in each.judged}


def make_table(claims: Sequence[Claim]) -> str:
    """Returns a Markdown table with a row for each sentence of the lecture, and one for the systems
    that it names. A slide is named only in its first row."""
    judged: dict[str, tuple[str, ...]] = {each.id: () for each in claims if each.system}
    names = ", ".join(each.system for each in claims if each.system)
    systems = Sentence(SYSTEMS, f"gossip spreads the data of {names}", judged)
    before = [each for each in SENTENCES if each.slide != SUMMARY]
    rows, above = [], ""
    for each in (*before, systems, *SENTENCES[len(before) :]):
        slide, above = "" if each.slide == above else each.slide, each.slide
        rows.append((slide, each.says, _format_claim_parts(each.judged)))
    return format_table(["Slide", "Statement (paraphrased)", "Tested by"], rows).rstrip()


def _format_claim_parts(judged: dict[str, tuple[str, ...]]) -> str:
    each = (f"{id} ({', '.join(parts)})" if parts else id for id, parts in judged.items())
    return ", ".join(each)
