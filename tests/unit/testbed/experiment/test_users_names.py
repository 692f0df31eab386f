"""A setting of the testbed takes no name from a user."""

import inspect
from itertools import permutations
from pathlib import Path

import pytest

import testbed
from testbed import experiment
from testbed.errors import Notice, UsageError
from testbed.experiment import experiment_file
from testbed.runner import tasks
from topologies import catalog

pytestmark = pytest.mark.long

PROTOCOL = """
from dataclasses import dataclass
from agents.options import option
from agents.protocols.push import Push

@dataclass(frozen=True)
class Options(Push.Options):
    {name}: int = option(1, help="the user's")

class Mine(Push):
    Options = Options
"""
SETTINGS = [
    *experiment_file.RUN,
    *(each.name for each in catalog.parameters("two_subnets")),
    "level2",
]
OWN_KEYWORDS = {
    *("experiment", "settings", "protocols", "repeats", "variant", "seed", "results", "resume"),
    *("pcap", "plots", "progress", "keywords", "engine", "over", "random", "simulate", "workers"),
    *("cluster", "remote"),
}
YIELDING_KEYWORDS = [
    (function, name)
    for function in ("run", "simulate", "sweep")
    for name in inspect.signature(getattr(testbed, function)).parameters
    if name not in OWN_KEYWORDS
]
VALUES = {
    "metrics": "traffic",
    "expect": "rounds_to_all = O(log N)",
    "extend": "latest",
    "name": "before",
}
"""The testbed's keywords take these values too."""
TOPOLOGY = """
from topologies.graph import Router, topology

@topology
def build({name}: str = ""):
    routers = [Router("r0", 0, None), Router("r1", 1, "r0"), Router("r2", 1, "r0")]
    return routers, routers[1:]
"""


def load(folder: Path, name: str, *settings: str) -> experiment.Cell:
    (file := folder / "mine.py").write_text(PROTOCOL.format(name=name))
    return experiment.load("latency", protocols=[str(file)], settings=["nodes=8", *settings]).cells[
        0
    ]


@pytest.mark.parametrize("name", SETTINGS)
def test_a_bare_name_means_the_option_of_the_user(name: str, tmp_path: Path) -> None:
    with pytest.warns(Notice, match=f"{name} refers to the option defined in mine.py"):
        cell = load(tmp_path, name, f"{name}=7")
    usual = load(tmp_path, name)
    assert (cell.options[name], cell.run, cell.parameters) == (7, usual.run, usual.parameters)


def test_the_setting_keeps_its_full_name(tmp_path: Path) -> None:
    cell = load(tmp_path, "check_ms", "run.check_ms=7")
    assert (cell.options["check_ms"], cell.run.check_ms) == (1, 7)


@pytest.mark.filterwarnings("ignore::testbed.errors.Notice")
@pytest.mark.parametrize("name", [*SETTINGS, "branches", "dead_ratio"])
def test_a_name_may_come_before_its_protocol(name: str, tmp_path: Path) -> None:
    usual = load(tmp_path, name, "topology=hierarchy", f"protocol.{name}=7")
    settings = ["nodes=8", "topology=hierarchy", f"{name}=7", f"protocol={tmp_path}/mine.py"]
    assert experiment.load("latency", settings=settings).cells[0] == usual


class Planned(Exception):
    """Has the arguments of a task, and spares its runs."""


@pytest.fixture
def plan(monkeypatch: pytest.MonkeyPatch, tmp_path: Path):
    """Returns the arguments that a function of the library gives to its task."""

    def stop(**arguments) -> None:
        raise Planned(arguments)

    def plan(function: str, **keywords) -> dict:
        monkeypatch.setattr(tasks, function, stop)
        if function == "sweep":
            keywords.setdefault("over", {"fan_out": [1, 2]})
        with pytest.raises(Planned) as planned:
            getattr(testbed, function)("latency", nodes=8, results=tmp_path, **keywords)
        return planned.value.args[0]

    return plan


def write_text_option(folder: Path, owner: str, name: str) -> Path:
    text = (
        PROTOCOL.replace("int = option(1", 'str = option(""') if owner == "protocol" else TOPOLOGY
    )
    (file := folder / "mine.py").write_text(text.format(name=name))
    return file


@pytest.mark.ci_cases(6)
@pytest.mark.parametrize("owner", ["protocol", "topology"])
@pytest.mark.parametrize(("function", "name"), YIELDING_KEYWORDS)
def test_a_keyword_means_the_option_of_the_user(function, name, owner, plan, tmp_path) -> None:
    keywords = {name: VALUES[name], owner: write_text_option(tmp_path, owner, name)}
    with pytest.warns(Notice, match=f"{name} refers to the option defined in mine.py"):
        asked = plan(function, **keywords)
    argument = "result_name" if name == "name" else name
    assert f'{name}="{VALUES[name]}"' in asked["settings"] and not asked.get(argument)
    assert plan(function, **keywords, settings={f"{owner}.{name}": "x"})[argument]


@pytest.mark.parametrize("order", [*permutations(["width=1,2", "fan_out=1,3", "protocol={}"])])
def test_the_axes_have_the_order_of_the_arguments(order, tmp_path: Path) -> None:
    (file := tmp_path / "mine.py").write_text(PROTOCOL.format(name="width"))
    settings = [each.format(file) for each in order]
    second = experiment.load("latency", settings=["nodes=8", *settings]).cells[1].options
    is_width_first = order.index("width=1,2") < order.index("fan_out=1,3")
    assert (second["width"], second["fan_out"]) == ((1, 3) if is_width_first else (2, 1))


def test_a_swept_protocol_keeps_its_keyword(plan, tmp_path: Path) -> None:
    file = write_text_option(tmp_path, "protocol", "metrics")
    with pytest.warns(Notice, match="metrics refers to the option"):
        assert "metrics" not in plan("sweep", over={"protocol": [file]}, metrics="traffic")


def test_a_keyword_keeps_a_value_that_the_option_refuses(plan, tmp_path: Path) -> None:
    file = load(tmp_path, "metrics").protocol_source
    assert plan("simulate", protocols=file, metrics="traffic")["metrics"] == ("traffic",)
    with pytest.raises(UsageError, match="rounds_to_all"):
        plan("simulate", metrics="rounds_to_al")


def test_a_keyword_means_the_option_although_only_the_swept_values_load(plan, tmp_path) -> None:
    file = write_text_option(tmp_path, "protocol", "expect")
    stream = {"sources": "2", "over": {"kind": ["stream"]}}  # no other kind takes two sources
    with pytest.warns(Notice, match="expect refers to the option"):
        assert "expect" not in plan("sweep", protocols=file, expect="acks", **stream)


@pytest.mark.thorough
@pytest.mark.filterwarnings("ignore::testbed.errors.Notice")
def test_the_order_of_the_arguments_does_not_change_the_meaning_of_a_name(tmp_path: Path) -> None:
    tree, mine = tmp_path / "tree.py", tmp_path / "mine.py"
    tree.write_text(TOPOLOGY.replace('{name}: str = ""', "fan_out: int = 2, width: int = 2"))
    mine.write_text(PROTOCOL.format(name="width"))
    for order in permutations(["fan_out=3", f"topology={tree}"]):
        cell = experiment.load("latency", settings=["nodes=8", *order]).cells[0]
        assert (cell.options["fan_out"], cell.parameters["fan_out"]) == (2, 3)
    for order in permutations(["width=5", f"topology={tree}", f"protocol={mine}"]):
        cell = experiment.load("latency", settings=["nodes=8", *order]).cells[0]
        assert (cell.options["width"], cell.parameters["width"]) == (5, 2)
