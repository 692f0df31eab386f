"""Decides whether a claim depends on the length of a round, before and after the runs."""

from collections.abc import Callable

from testbed.experiment.expect.metric_traits import Traits
from testbed.experiment.settings import RunSettings
from topologies.graph import Graph
from topologies.links import impairment_effects


def depends_on_round(
    unit: str, traits: Traits, run: RunSettings, build_graph: Callable[[], Graph]
) -> bool:
    """Returns whether a metric is in seconds, or may be affected by a delay, a rate limit or a wait
    that is fixed in seconds, and so takes more rounds if the rounds are shorter."""
    if "second" in unit:
        return True
    if traits.is_share:
        return False
    if run.check_ms or run.sending_s():
        return True
    return impairment_effects.any_has_effect(build_graph().impairments(), "delays", "throttles")
