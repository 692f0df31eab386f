"""From a TOML file to frozen cells, and what bad input gets."""

from __future__ import annotations

import dataclasses
import json
import warnings
from pathlib import Path

import pytest

from agents import registry
from agents.options import OptionError, OptionInfo, describe
from testbed import experiment
from testbed.errors import Notice, UsageError
from testbed.experiment import Experiment, setting_values
from testbed.experiment.settings import AUTO_ROUND_S, check_type

pytestmark = pytest.mark.long

MINE = """
[experiment]
description = "two protocols on three sizes"
claims = ["C1"]

[grid]
protocol = ["push", "topology_aware"]
topology = "two_subnets"
nodes = [8, 16, 32]
loss_ratio = [0.0, 0.25]

[protocol]
fan_out = [1, 2]

[protocol.topology_aware]
fan_out = 3

[run]
repeats = [30, 20, 10]
rounds = { push = [1, 2, 3], default = 9 }

[full]
nodes = [8, 64]
repeats = 100
run.horizon_rounds = 99
"""


@pytest.fixture
def mine(tmp_path: Path) -> Path:
    path = tmp_path / "mine.toml"
    path.write_text(MINE)
    return path


def changed(path: Path, old: str, new: str) -> str:
    text = path.read_text()
    assert old in text
    path.write_text(text.replace(old, new, 1))
    return str(path)


def refusal(name: str | Path, *settings: str) -> str:
    with pytest.raises(UsageError) as caught:
        experiment.load(str(name), settings=settings)
    line = str(caught.value)
    assert "\n" not in line
    return line


@pytest.mark.parametrize("variant", ["quick", "full"])
@pytest.mark.parametrize("name", experiment.names())
def test_every_experiment_shipped_loads(name: str, variant: str) -> None:
    loaded = experiment.load(name, variant=variant)
    assert loaded.name == name
    assert loaded.cells
    json.dumps(loaded.manifest())


def test_cells_are_the_product_of_the_axes(mine: Path) -> None:
    cells = experiment.load(str(mine)).cells
    assert len(cells) == 3 * 2 * (2 + 1)  # sizes, losses, fan-outs of push and topology_aware
    assert [cell.index for cell in cells] == list(range(len(cells)))
    assert [cell.nodes for cell in cells[:3]] == [8, 16, 32]
    assert {cell.options["fan_out"] for cell in cells if cell.protocol == "push"} == {1, 2}


def test_a_protocols_own_options_override_the_shared_ones(mine: Path) -> None:
    cells = experiment.load(str(mine)).cells
    assert {cell.options["fan_out"] for cell in cells if cell.protocol != "push"} == {3}


def test_defaults_are_filled_in(mine: Path) -> None:
    cell = experiment.load(str(mine)).cells[0]
    assert cell.timing == "free"
    assert cell.run.kind == "dissemination"
    assert "retention" in cell.options


def test_a_list_in_the_run_table_gives_one_value_for_each_size(mine: Path) -> None:
    cells = experiment.load(str(mine)).cells
    assert {(cell.nodes, cell.run.repeats) for cell in cells} == {(8, 30), (16, 20), (32, 10)}


def test_a_run_setting_may_have_a_value_for_each_protocol(mine: Path) -> None:
    cells = experiment.load(str(mine)).cells
    assert {(c.nodes, c.run.rounds) for c in cells if c.protocol == "push"} == {
        (8, 1),
        (16, 2),
        (32, 3),
    }
    assert {c.run.rounds for c in cells if c.protocol == "topology_aware"} == {9}


def test_other_sizes_take_the_value_of_the_nearest_one(mine: Path) -> None:
    cells = experiment.load(str(mine), settings=["nodes=9,200"]).cells
    assert {(cell.nodes, cell.run.repeats) for cell in cells} == {(9, 30), (200, 10)}


def test_the_full_variant_overrides_single_values(mine: Path) -> None:
    cells = experiment.load(str(mine), variant="full").cells
    assert {cell.nodes for cell in cells} == {8, 64}
    assert {cell.run.repeats for cell in cells} == {100}
    assert {cell.run.horizon_rounds for cell in cells} == {99}


def test_the_full_variant_inherits_from_the_default_variant(mine: Path) -> None:
    text = mine.read_text() + "[default]\nrepeats = [3, 2, 1]\nround_s = 0.7\n"
    mine.write_text(text)
    repeats, round_s = {}, {}
    for variant in ("quick", "default", "full"):
        cells = experiment.load(str(mine), variant=variant).cells
        repeats[variant] = {cell.run.repeats for cell in cells}
        round_s[variant] = {cell.run.round_s for cell in cells}
    assert repeats == {"quick": {30, 20, 10}, "default": {3, 2, 1}, "full": {100}}
    assert round_s == {"quick": {0.5}, "default": {0.7}, "full": {0.7}}


@pytest.mark.parametrize(
    ("setting", "found"),
    [
        ("nodes=16", lambda e: {c.nodes for c in e.cells} == {16}),
        ("grid.nodes=[16, 32]", lambda e: {c.nodes for c in e.cells} == {16, 32}),
        ("loss_ratio=0.5", lambda e: {c.loss_ratio for c in e.cells} == {0.5}),
        ("fan_out=4", lambda e: {c.options["fan_out"] for c in e.cells} == {4}),
        ("protocol.fan_out=4", lambda e: {c.options["fan_out"] for c in e.cells} == {4}),
        (
            "protocol.push.fan_out=5",
            lambda e: {c.options["fan_out"] for c in e.cells} == {5, 3},
        ),
        ("concurrent=4.0", lambda e: {c.run.concurrent for c in e.cells} == {4}),
        ("round_s=auto", lambda e: {c.run.round_s for c in e.cells} == {None}),
        ("run.round_s=0.2", lambda e: {c.run.round_s for c in e.cells} == {0.2}),
        ("retention=forever", lambda e: {c.options["retention"] for c in e.cells} == {"forever"}),
        ("protocol=push", lambda e: {c.protocol for c in e.cells} == {"push"}),
        (
            "core=delay_ms=20,jitter_ms=5",
            lambda e: {c.parameters["core"] for c in e.cells} == {"delay_ms=20,jitter_ms=5"},
        ),
        (
            'core=["jitter_ms=5,delay_ms=9", "delay_ms=1"]',
            lambda e: (
                {c.parameters["core"] for c in e.cells} == {"jitter_ms=5,delay_ms=9", "delay_ms=1"}
            ),
        ),
    ],
)
def test_set_changes_one_value(mine: Path, setting: str, found: object) -> None:
    assert callable(found)
    loaded = experiment.load(str(mine), settings=[setting])
    assert isinstance(loaded, Experiment)
    assert found(loaded)


def test_a_protocol_of_ones_own_takes_the_place_of_the_others(mine: Path, tmp_path: Path) -> None:
    own = tmp_path / "own.py"
    own.write_text(
        "from dataclasses import dataclass\n"
        "from agents.api import Protocol\n"
        "@dataclass(frozen=True)\nclass Options: pass\n"
        "class Own(Protocol):\n    Options = Options\n"
    )
    cells = experiment.load(str(mine), protocols=[str(own)]).cells
    assert {cell.protocol for cell in cells} == {"own"}
    assert {cell.protocol_source for cell in cells} == {str(own)}
    assert {cell.run.rounds for cell in cells} == {9}


def test_the_repeats_argument_overrides_the_file(mine: Path) -> None:
    assert {c.run.repeats for c in experiment.load(str(mine), repeats=7).cells} == {7}


def test_a_cell_is_frozen_and_builds_its_network_once(mine: Path) -> None:
    cell = experiment.load(str(mine)).cells[0]
    assert cell.graph().nodes == cell.nodes
    assert cell.graph() is cell.graph()
    with pytest.raises(dataclasses.FrozenInstanceError):
        cell.nodes = 3  # type: ignore[misc]


@pytest.mark.parametrize(
    ("setting", "words"),
    [
        ("nodes=0", ["nodes = 0", "from 2"]),
        ("nodes=1", ["nodes = 1", "from 2"]),
        ("nodes=-5", ["nodes = -5", "from 2"]),
        ("nodes=many", ["nodes = 'many'", "whole number"]),
        ("nodes=2.5", ["nodes = 2.5"]),
        ("nodes=[]", ["nodes = []"]),
        ("nodes=9999999", ["nodes = 9999999", "from 2 to"]),
        ("fan_out=8", ["fan_out=8", "8 nodes"]),
        ("fan_out=0", ["fan_out = 0", "from 1"]),
        ("loss_ratio=1.5", ["loss_ratio = 1.5", "from 0 to 1"]),
        ("loss_ratio=-0.1", ["loss_ratio = -0.1", "from 0 to 1"]),
        ("loss_ratio=nan", ["loss_ratio = nan", "from 0 to 1"]),
        ("timing=fre", ["timing = 'fre'", "did you mean free?"]),
        ("protocol=pusj", ["pusj", "did you mean push?"]),
        ("topology=two_subnet", ["two_subnet", "did you mean"]),
        ("repeets=3", ["unknown key repeets", "did you mean repeats"]),
        ("core_loss=0.2", ["unknown key core_loss", "level1.loss_ratio", "link_loss_ratio"]),
        ("failed=0.5", ["unknown key failed", "dead_ratio sets"]),
        ("levels=3", ["unknown key levels", "depth or branches", "hierarchy"]),
        ("retention=2", ["retention = 2", "k_counter to k times fan_out"]),
        ("rounds=synchronous", ["give a whole number", "--set timing=sync"]),
        ("hosts_per_subnet=3", ["nodes = 8: hosts_per_subnet adds up to 6"]),
        ("xyzzy=1", ["unknown key xyzzy", "docs/reference/experiment-file.md"]),
        ("dead_ration=0.5", ["did you mean dead_ratio"]),
        ("subnets=3", ["not apply to two_subnets, only to", "star", "--set topology="]),
        ("topology.k=4", ["unknown key topology.k", "--set topology=fat_tree"]),
        ("rto_min_ms=9", ["unknown key rto_min_ms", "--set protocol=centralized"]),
        ("run.repeets=3", ["unknown key run.repeets", "did you mean run.repeats"]),
        ("protocol.push.fanout=3", ["protocol.push.fanout", "protocol.push.fan_out"]),
        ("repeats=0", ["repeats = 0", "from 1"]),
        ("round_s=soon", ["round_s = 'soon'", '"auto"']),
        ("concurrent=0", ["concurrent = 0", '"auto"']),
        ("kind=dissemnation", ["dissemnation", "dissemination"]),
        ("nodes", ["--set nodes", "key=value"]),
    ],
)
def test_a_bad_setting_is_one_line(mine: Path, setting: str, words: list[str]) -> None:
    line = refusal(mine, setting)
    for word in words:
        assert word in line


def test_a_default_that_depends_on_another_setting_is_not_quoted(mine: Path) -> None:
    assert refusal(mine, "max_horizon_rounds=-1").endswith("give a whole number from 0")


def test_an_option_of_a_protocol_is_not_offered_auto() -> None:
    with pytest.raises(OptionError) as error:
        check_type(OptionInfo("round_s", float), "auto")
    assert str(error.value) == "round_s = 'auto': give a number"


@pytest.mark.parametrize(
    ("old", "new", "words"),
    [
        ("[grid]", "[grid", ["invalid TOML", "line 6"]),
        ("[grid]", "[gird]", ["[gird]", "did you mean grid?"]),
        ("nodes = [8", "noodles = [8", ["[grid] unknown key noodles", "did you mean nodes?"]),
        ("nodes = [8, 16, 32]", 'nodes = ["8", 16, 32]', ["nodes = '8'", "whole number"]),
        (
            "nodes = [8, 16, 32]",
            "nodes = 8",
            ["repeats", "3 values for 1 size;", "[8]", "sweep --over"],
        ),
        ("repeats = [30", 'repeats = ["30"', ["repeats = '30'", "whole number"]),
        ("repeats = [30", "repeats = [true", ["repeats = True"]),
        ("push = [1", "pusch = [1", ["unknown protocol pusch", "did you mean push?"]),
        ("rounds = {", "round = {", ["unknown key round", "rounds"]),
        (", default = 9", "", ["rounds", "no value for topology_aware", "default"]),
        ("[protocol.topology_aware]", "[protocol.pull]", ["[protocol.pull]", "grid"]),
        ("fan_out = 3", "fan_oud = 3", ["fan_oud", "did you mean fan_out?"]),
        ("fan_out = 3", "fan_out = '3'", ["fan_out = '3'", "whole number"]),
        ('claims = ["C1"]', 'claims = ["C0"]', ["unknown claim C0"]),
        ('claims = ["C1"]', 'claims = "C1"', ["claims", "list"]),
        ("description = ", "descriptoin = ", ["descriptoin", "did you mean description?"]),
        ("[experiment]", '[experiment]\nvariants = ["slow"]', ["variants", "slow", "default"]),
        ("[full]", "[full]\nrepeets = 3", ["repeets", "did you mean repeats"]),
        ("[experiment]", "quick = 1\n[experiment]", ["quick = 1", "[quick]"]),
    ],
)
def test_a_bad_file_is_one_line(mine: Path, old: str, new: str, words: list[str]) -> None:
    line = refusal(changed(mine, old, new))
    for word in words:
        assert word in line


def bad_values(info: OptionInfo) -> list[str]:
    """What an option must not take; tests/unit/agents/test_options.py has more of each type."""
    bounds = [(info.low, -1.0), (info.high, 1.0)]
    outside = [f"{bound + step:.12g}" for bound, step in bounds if bound is not None]
    return ['"nobody"', "[]", *outside, *(["inf"] if info.kind in (int, float) else [])]


@pytest.mark.parametrize("protocol", registry.names())
def test_a_bad_option_of_any_protocol_is_refused_with_its_domain_and_default(
    protocol: str, tmp_path: Path
) -> None:
    file = tmp_path / "bad.toml"
    for info in describe(registry.load(protocol).protocol.Options):
        words = [
            info.name,
            *(info.choices or [info.domain_words]),
            f"default {info.default_words})",
        ]
        for value in bad_values(info):
            file.write_text(f'grid.protocol = "{protocol}"\nprotocol.{info.name} = {value}\n')
            line = refusal(file)
            assert info.name in line
            assert value == "[]" or [word for word in words if word not in line] == [], line


@pytest.mark.parametrize(
    ("setting", "says"),
    [
        (
            "protocol.srm.c2=-1",
            "c2 = -1: give a number from 0 to 1000000 (unit: distances, default 2.0)",
        ),
        ("protocol.srm.c2=two", "c2 = 'two': give a number from 0 to 1000000"),
        (
            "protocol.rmtp.window=0",
            "window = 0: give a whole number from 1 to 4096 (unit: multicasts, default 64)",
        ),
        (
            "protocol.tree.k=1",
            "k = 1: give a whole number from 2 to 1000 (unit: children, default 2)",
        ),
        ("protocol.srm.c2=[]", "protocol.srm.c2 = []: name at least one"),
        ("topology.two_subnets.loss=[]", "topology.two_subnets.loss = []: name at least one"),
    ],
)
def test_a_bad_option_is_refused_with_the_expected_message(setting: str, says: str) -> None:
    assert says in refusal("third_approach", setting)


def test_a_list_of_figures_of_a_fault_is_an_axis() -> None:
    cells = experiment.load(
        "perturbed_member", settings=["protocol=srm,tree", "faults.0.share=0.5,0.25"]
    ).cells
    shares = [(cell.protocol, cell.faults[0].share) for cell in cells]
    assert shares == [("srm", 0.5), ("srm", 0.25), ("tree", 0.5), ("tree", 0.25)]


def test_a_list_of_fractions_is_an_axis_and_a_list_of_numbers_a_set_of_nodes() -> None:
    for text, found in (("0.25,0.5", [0.25, 0.5]), ("2,3", [(2, 3)])):
        cells = experiment.load("half_the_nodes_die", settings=[f"faults.0.nodes={text}"]).cells
        assert list(dict.fromkeys(cell.faults[0].nodes for cell in cells)) == found


def test_quick_sets_a_figure_of_a_fault() -> None:
    cells = experiment.load("perturbed_member", variant="quick").cells
    assert {fault.share for cell in cells for fault in cell.faults} == {0.1}


@pytest.mark.parametrize(
    ("setting", "says"),
    [
        ("faults.0.shar=0.5", "unknown key faults.0.shar; did you mean faults.0.share"),
        ("faults.1.share=0.5", "unknown key faults.1.share"),
        ("faults.0.share=0.5,2", "number 1, slow: share = 2: give a number from 0.01 to 0.99"),
        ("faults.0.share=[]", "number 1, slow: share = []: give a number from 0.01 to 0.99"),
    ],
)
def test_a_bad_figure_of_a_fault_is_refused(setting: str, says: str) -> None:
    assert says in refusal("perturbed_member", setting)


def test_a_protocol_that_cannot_hold_a_multicast_from_the_start_is_refused(
    tmp_path: Path,
) -> None:
    file = tmp_path / "mute.py"
    file.write_text(
        "from dataclasses import dataclass\nfrom agents.api import Protocol\n"
        "@dataclass\nclass Options: pass\n"
        "class Mute(Protocol):\n    Options = Options\n    MESSAGES = ()\n"
    )
    experiment.load("latency", protocols=[str(file)])
    with pytest.raises(UsageError, match=r"mute: no method hold\(id, payload, now\); define it"):
        experiment.load("core_load", protocols=[str(file)])


def test_a_missing_file_is_named() -> None:
    assert "./nowhere.toml" in refusal("./nowhere.toml")


@pytest.mark.parametrize(("text", "value"), [(".5", 0.5), ("0.5", 0.5), ("1.", 1.0), ("a.", "a.")])
def test_a_number_may_be_typed_short(text: str, value: object) -> None:
    assert setting_values.parse_value(text) == value


def test_a_file_that_is_no_text_is_named(tmp_path: Path) -> None:
    path = tmp_path / "picture.toml"
    path.write_bytes(b"\x89PNG\xff\xfe")
    assert "invalid TOML" in refusal(path)


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
@pytest.mark.parametrize("name", ["mine.toml", "MINE.TOML", "mine"])
def test_a_file_may_come_from_windows(mine: Path, name: str, encoding: str) -> None:
    plain = experiment.load(str(mine))
    path = mine.with_name("windows") / name
    path.parent.mkdir()
    path.write_bytes(MINE.replace("\n", "\r\n").encode(encoding))
    assert experiment.load(str(path)).cells == plain.cells


@pytest.mark.parametrize("text", ["", "# nothing yet\n", "[grid]\n[run]\n"])
def test_a_file_that_says_nothing_is_no_default_experiment(tmp_path: Path, text: str) -> None:
    path = tmp_path / "empty.toml"
    path.write_text(text)
    assert "empty.toml: is empty; write [grid]" in refusal(path)


def test_a_directory_is_refused_as_an_experiment_file(tmp_path: Path) -> None:
    assert "Is a directory; specify a readable file" in refusal(tmp_path)


def test_a_file_named_without_its_folder_or_suffix_is_pointed_to(
    mine: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(mine.parent)
    assert refusal("mine") == "unknown experiment mine; for the file, write ./mine.toml"
    mine.rename("mine")
    assert refusal("mine") == "unknown experiment mine; for the file, write ./mine"


def test_files_in_the_home_folder_are_found(mine: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("HOME", str(mine.parent))
    push = registry.load("push").path
    mine.with_name("push.py").write_bytes(push.read_bytes())
    loaded = experiment.load("~/mine.toml", protocols=["~/push.py"])
    assert {cell.protocol_source for cell in loaded.cells} == {str(mine.with_name("push.py"))}


def test_a_misspelt_experiment_gets_the_near_ones() -> None:
    assert "did you mean core_load?" in refusal("core-load")


def test_a_parameter_that_is_a_list_is_one_value(mine: Path) -> None:
    settings = ["nodes=[8]", "repeats=1", "hosts_per_subnet=3,5"]
    cells = experiment.load(str(mine), settings=settings).cells
    assert {cell.parameters["hosts_per_subnet"] for cell in cells} == {(3, 5)}


def test_sizes_of_subnets_that_do_not_make_the_nodes_are_refused(mine: Path) -> None:
    settings = ["nodes=8", "repeats=1", "hosts_per_subnet=3,4"]
    assert "hosts_per_subnet adds up to 7" in refusal(mine, *settings)


def test_more_cells_than_anybody_wants_are_refused_before_one_is_made(tmp_path: Path) -> None:
    """Three lists of a thousand values each are a billion cells."""
    many = list(range(1, 1001))
    losses = [share / 2000 for share in many]
    path = tmp_path / "mine.toml"
    path.write_text(
        f"[grid]\nnodes = {[n + 7 for n in many]}\nloss_ratio = {losses}\n"
        f"[protocol.push]\nfan_out = {many}\n"
    )
    with pytest.raises(UsageError, match=r"1,000,000,000 cells, .*; choose at most 10,000"):
        experiment.load(str(path))
    with pytest.raises(UsageError, match="20,000 cells"):
        experiment.load(
            "half_the_nodes_die",
            settings=[f"faults.0.nodes={losses}", f"nodes={','.join(map(str, range(8, 28)))}"],
        )


def test_the_planned_round_is_the_auto_constant_or_the_given_value() -> None:
    (auto,), (fixed,) = (
        experiment.load("latency", settings=["nodes=8", "protocol=push", f"round_s={each}"]).cells
        for each in ("auto", "0.2")
    )
    assert (auto.run.planned_round_s, fixed.run.planned_round_s) == (AUTO_ROUND_S, 0.2)


def test_a_list_of_sizes_is_not_taken_for_a_decimal_number() -> None:
    with pytest.raises(UsageError) as caught:
        experiment.load("latency", settings=["nodes=1,16"])
    assert "1.16" not in str(caught.value)


def test_crew_is_accepted_and_stored_as_shared() -> None:
    loaded = experiment.load("latency", settings=["agents=crew"])
    assert {cell["run"]["agents"] for cell in loaded.manifest()["cells"]} == {"shared"}


@pytest.mark.parametrize("grid", ["", 'protocol = "./biased.py"'])
def test_a_users_protocol_takes_options_under_the_name_that_results_give_it(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, grid: str
) -> None:
    monkeypatch.chdir(tmp_path)
    Path("biased.py").write_text(
        "from agents.protocols.push import Push\n\nclass Biased(Push): ...\n"
    )
    Path("mine.toml").write_text(f"[grid]\nnodes = 8\n{grid}\n[protocol.biased]\nfan_out = 3\n")
    protocols = [] if grid else ["./biased.py"]
    for settings, fan_out in ([], 3), (["protocol.biased.fan_out=4"], 4):
        (cell,) = experiment.load("./mine.toml", protocols=protocols, settings=settings).cells
        assert (cell.protocol, cell.options["fan_out"]) == ("biased", fan_out)


@pytest.mark.parametrize("table", ["biased", '"./biased.py"'])
@pytest.mark.filterwarnings("error:.*results call both")
def test_a_protocol_keeps_its_options_under_another_path(tmp_path: Path, table: str) -> None:
    code = "from agents.protocols.push import Push\n\nclass Biased(Push): ...\n"
    (tmp_path / "biased.py").write_text(code)
    file, typed = tmp_path / "mine.toml", f"{tmp_path}/../{tmp_path.name}/biased.py"
    file.write_text(f'[grid]\nnodes = 8\nprotocol = "./biased.py"\n[protocol.{table}]\nfan_out = 3')
    for choice in {"protocols": [typed]}, {"settings": [f"protocol={typed}"]}:
        assert [c.options["fan_out"] for c in experiment.load(str(file), **choice).cells] == [3]


def test_a_topology_keeps_its_parameters_under_another_path(tmp_path: Path) -> None:
    (tmp_path / "net.py").write_text((Path(__file__).parents[4] / "topologies/star.py").read_text())
    file, typed = tmp_path / "mine.toml", f"{tmp_path}/../{tmp_path.name}/net.py"
    file.write_text('[grid]\nnodes = 10\ntopology = "./net.py"\n[topology.net]\nsubnets = 5')
    cells = experiment.load(str(file), settings=[f"topology={typed}"]).cells
    assert {len(cell.graph().subnets) for cell in cells} == {5}


@pytest.mark.parametrize(("later", "subnets"), [([], 3), (["subnets=4"], 4)])
def test_a_parameter_may_come_before_its_topology(later: list[str], subnets: int) -> None:
    settings = ["subnets=3", "topology=star", "nodes=12", *later]
    cells = experiment.load("latency", settings=settings).cells
    assert {len(cell.graph().subnets) for cell in cells} == {subnets}


@pytest.fixture
def own_push(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Changes to a folder with ./push.py and ./biased.py."""
    monkeypatch.chdir(tmp_path)
    for name in ("push.py", "biased.py"):
        Path(name).write_text("from agents.protocols.push import Push\n\nclass Own(Push): ...\n")


@pytest.mark.usefixtures("own_push")
def test_a_file_may_have_options_for_a_protocol_or_topology_chosen_by_a_setting() -> None:
    tables = "[protocol.biased]\nfan_out = 3\n[topology.star]\nsubnets = 2\n"
    Path("mine.toml").write_text(f"[grid]\nnodes = 8\n{tables}")
    (cell,) = experiment.load(
        "./mine.toml", settings=["protocol=./biased.py", "topology=star"]
    ).cells
    assert (cell.protocol, cell.options["fan_out"], len(cell.graph().subnets)) == ("biased", 3, 2)


@pytest.mark.usefixtures("own_push")
@pytest.mark.parametrize(
    ("tables", "words"),
    [
        ("[topology]\ndepth = 3", "not apply to two_subnets, only to hierarchy; choose one in"),
        (
            '[protocol.biased]\nfan_out = 3\n[protocol."./biased.py"]\nfan_out = 4',
            "both set fan_out",
        ),
    ],
)
def test_an_option_that_cannot_take_effect_is_refused(tables: str, words: str) -> None:
    Path("mine.toml").write_text(f'[grid]\nprotocol = "./biased.py"\n{tables}\n')
    with pytest.raises(UsageError, match=words):
        experiment.load("./mine.toml")


@pytest.mark.usefixtures("own_push")
def test_options_for_a_replaced_protocol_of_the_same_name_are_named_as_left_out() -> None:
    Path("mine.toml").write_text("[grid]\nnodes = 8\n[protocol.push]\nfan_out = 3\n")
    with pytest.warns(Notice, match=r"sets fan_out for push, but not for \./push\.py"):
        (cell,) = experiment.load("./mine.toml", protocols=["./push.py"]).cells
    assert cell.options["fan_out"] == 2
    with warnings.catch_warnings(action="error", category=Notice):
        experiment.load("./mine.toml", protocols=["./push.py"], settings=["fan_out=3"])
        experiment.load("./mine.toml", protocols=["./biased.py"])
