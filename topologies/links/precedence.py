"""Decides which impairments apply to a link if several settings affect it.

Each place is a layer: the settings for all links, the topology or its file, a class of hosts or a
level, `links`, weather. For each field the last layer wins, and the override is recorded for the
user. The experiment's `loss_ratio` is no layer. It acts in addition to whatever the link loses,
unless a layer spares the link.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import replace
from typing import Any, NamedTuple

from topologies.links import rule_version
from topologies.links.impairments import FIELDS, PERFECT, Impairment, LossKind, parse
from topologies.model.errors import GraphError

BURSTS = ("burst_packets", "bad_loss_ratio", "good_loss_ratio")
_DEFAULTS = {name: getattr(PERFECT, name) for name in sorted(FIELDS)}
_EXPERIMENT = "the experiment"


class Layer(NamedTuple):
    place: str
    """As messages name it."""
    values: Mapping[str, Any]
    general: bool = False
    """Whether it is for all links of a kind. Its bursts skip links that lose nothing."""
    spares: bool = False
    """Whether its `loss_ratio=0` also keeps the experiment's loss away."""
    refines: str = ""
    """A place that still acts in the other direction, so that overriding it needs no line."""
    remark: str = ""
    """Ends the lines in which this layer wins."""


class Combined(NamedTuple):
    impairment: Impairment
    overrides: list[str]
    """A line for each setting that does not act on this link."""


def combine(layers: Iterable[Layer], added_loss: float = 0.0) -> Combined:
    """Combines layers of settings into the impairment of one direction of a link, and lists the
    overridden settings. Raises GraphError if the fields do not fit.

    A class of hosts that loses 0.02, with an added loss of 0.5, loses 0.51.
    """
    values, setters, overrides = _merge_layers(layers)
    own_loss, setter = values["loss_ratio"], setters.get("loss_ratio")
    if added_loss and setter and not own_loss:
        if setter.spares:
            overrides.append(_describe_override("loss_ratio", setter, _EXPERIMENT))
            added_loss = 0.0
        else:
            overrides.append(
                f"the experiment's loss_ratio also applies where {setter.place} sets 0"
            )
    elif added_loss and setter and values["burst_packets"] and setters["burst_packets"] != setter:
        overrides.append(f"where {setter.place} sets a loss, the experiment's loss has no bursts")
    general = {name: setters[name] for name in BURSTS if name in setters and setters[name].general}
    dead = own_loss and 1 in (own_loss, added_loss)
    if dead or not (own_loss or added_loss):
        values |= {name: _DEFAULTS[name] for name in (BURSTS if dead else general)}
    try:
        return Combined(_add_loss(values, added_loss), overrides)
    except GraphError:
        if setter is None or setter.general:
            raise
    overrides += [
        f"{name} of {layer.place} is ignored where it conflicts with the loss of {setter.place}"
        for name, layer in general.items()
    ]
    values |= {name: _DEFAULTS[name] for name in general}
    return Combined(_add_loss(values, added_loss), overrides)


def _merge_layers(layers: Iterable[Layer]) -> tuple[dict[str, Any], dict[str, Layer], list[str]]:
    """Returns each field's last value, the layer that set it, and a line for each override."""
    values, overrides = dict(_DEFAULTS), []
    setters: dict[str, Layer] = {}
    for layer in layers:
        for name, value in layer.values.items():
            if (
                values[name] not in (value, _DEFAULTS[name])
                and setters[name].place != layer.refines
            ):
                overrides.append(_describe_override(name, layer, setters[name].place))
            values[name], setters[name] = value, layer
    return values, setters, overrides


def _describe_override(field: str, winner: Layer, loser: str) -> str:
    return f"where both set {field}, {winner.place} overrides {loser}{winner.remark}"


def _add_loss(values: Mapping[str, Any], added_loss: float) -> Impairment:
    if not values["loss_ratio"]:  # then bursts are those of the added loss
        return Impairment(**{**values, "loss_ratio": added_loss})
    own = Impairment(**values)
    losses: dict[str, Any] = {
        n: 1 - (1 - values[n]) * (1 - added_loss) for n in _list_loss_fields(values)
    }
    return replace(own, **losses) if added_loss else own


def _list_loss_fields(values: Mapping[str, Any]) -> tuple[str, ...]:
    """Returns the fields that an added loss raises. With bursts, it acts in the good and in the bad
    state too."""
    return ("loss_ratio", *BURSTS[1:]) if values["burst_packets"] else ("loss_ratio",)


def make_layer(place: str, impairment: Impairment, added_loss: float = 0.0) -> Layer:
    """Returns a layer with the fields that an impairment sets, after removing `added_loss` from its
    loss.

    A field at its default is not set, but a loss always comes with its own bursts, or with none.
    """
    values = {name: getattr(impairment, name) for name in _DEFAULTS}
    if impairment.loss_ratio <= added_loss:
        values["loss_ratio"] = 0.0
    elif added_loss:
        for name in _list_loss_fields(values):
            values[name] = max(0.0, round(1 - (1 - values[name]) / (1 - added_loss), 12))
    kept = BURSTS if values["loss_ratio"] else ()
    return Layer(place, {n: v for n, v in values.items() if v != _DEFAULTS[n] or n in kept})


def make_topology_layer(impairment: Impairment) -> Layer:
    """Returns the layer for the impairment that a topology gives a link. The constant `PERFECT`
    resets all fields, and also exempts the link from the experiment's loss."""
    if impairment is PERFECT:
        return Layer("the topology", _DEFAULTS, spares=True)
    return make_layer("the topology", impairment)._replace(
        remark="; a value of 0 in the topology counts as unset"
    )


class General(NamedTuple):
    """The settings for one direction of all links of a kind."""

    layers: tuple[Layer, ...] = ()
    added_loss: float = 0.0


def make_general_settings(
    loss_ratio: float = 0.0,
    loss: LossKind = "end_to_end",
    link_loss_ratio: float = 0.0,
    access_delay_ms: float = 0.0,
    core_delay_ms: float = 0.0,
    access: str = "",
    access_up: str = "",
    core: str = "",
    core_up: str = "",
) -> dict[str, General]:
    """Returns the layers and the added loss that the common parameters give each kind of link:
    "receive", "send", "across" and "across_up". Raises GraphError."""
    of_hosts = (
        Layer("`access_delay_ms`", {"delay_ms": access_delay_ms}, general=True),
        Layer("`access`", parse(access), general=True),
    )
    link_loss = {"loss_ratio": link_loss_ratio} if link_loss_ratio else {}
    of_routers = (
        Layer("`core_delay_ms`", {"delay_ms": core_delay_ms}, general=True),
        Layer("`link_loss_ratio`", link_loss, general=True),
        Layer("`core`", parse(core), general=True, spares=True),
    )

    def add_upward_layer(layers: tuple[Layer, ...], place: str, text: str) -> tuple[Layer, ...]:
        own = Layer(place, parse(text), general=True, spares=True, refines=layers[-1].place)
        return (*layers, own)

    per_link = loss_ratio if loss == "per_link" else 0.0
    settings = {
        "receive": General(of_hosts, loss_ratio),
        "send": General(add_upward_layer(of_hosts, "`access_up`", access_up), per_link),
        "across": General(of_routers, per_link),
        "across_up": General(add_upward_layer(of_routers, "`core_up`", core_up), per_link),
    }
    if (version := rule_version.get_current_version()) >= 3:
        return settings
    adds = version == 2 and not per_link and bool(parse(access).get("loss_ratio"))
    return {direction: _apply_old_loss_rule(each, adds) for direction, each in settings.items()}


def _apply_old_loss_rule(settings: General, adds: bool) -> General:
    """Returns the settings as combined before rule version 3, in which other losses override the
    experiment's loss unless `adds`."""
    first = Layer(_EXPERIMENT, {"loss_ratio": settings.added_loss}, True)
    impairment, _ = combine(*settings) if adds else combine([first, *settings.layers])
    return General((make_layer(_EXPERIMENT, impairment),))


def overlay(common: Impairment, own: Impairment | None) -> Impairment:
    """Returns the `common` impairment, overridden by the fields that one link sets in `own`."""
    if own is None or own is PERFECT or common.perfect:
        return own or common
    return combine([make_layer("", common), make_topology_layer(own)]).impairment
