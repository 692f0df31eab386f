"""Plots keep versions of a protocol apart, select runs, and take a title and a file."""

from dataclasses import replace

import pytest
from click.testing import CliRunner
from matplotlib.text import Text

import testbed
from testbed.cli.commands.report import plot
from testbed.errors import Notice, UsageError
from testbed.records.code_changes import describe_code_changes
from testbed.reports.plots.style import theme

pytestmark = pytest.mark.long

CODE = """from agents.protocols.push import Push
class Mine(Push):
    def draw(self):
        return super().draw()[:{}]
"""


@pytest.fixture(scope="module")
def versions(tmp_path_factory):
    """Two unnamed results with different code and no size in common, and a named one."""
    folder, results = tmp_path_factory.mktemp("versions"), []
    common = {"repeats": 10, "seed": 1, "results": folder, "plots": False, "progress": False}
    common |= {"protocols": [str(folder / "mine.py"), "push"], "expect": "rounds_to_all < 9 * push"}
    for targets, nodes, name in (1, [4, 6], None), (2, [8, 10], None), (2, [8, 10], "_$v_2$"):
        (folder / "mine.py").write_text(CODE.format(targets))
        results.append(testbed.simulate("latency", nodes=nodes, name=name, **common))
    return results


def test_two_versions_never_share_a_line(versions):
    before, after, _ = versions
    with pytest.warns(Notice, match="The code of mine differs"):
        figure = before.plot(beside=after, y="rounds_to_all", where={"protocol": "mine"})
    lines = [[*line.get_ydata()] for line in figure.axes[0].lines]
    for result in before, after:
        assert [*result.cells.query("protocol == 'mine'")["rounds_to_all_mean"]] in lines
    assert len(figure.legends[0].get_texts()) == 2 and "mine differs" in figure.get_supxlabel()


def test_an_edited_module_is_other_code_but_another_seed_is_not(versions):
    def edit(**entries):
        return [replace(versions[0].tables, manifest={**versions[0].tables.manifest, **entries})]

    assert not describe_code_changes([edit(), edit(seed=2)])
    assert "built-in" in describe_code_changes([edit(), edit(testbed_code="other")])
    assert "helper.py" in describe_code_changes([edit(sources={"helper.py": x}) for x in "ab"])


def test_a_comparison_has_the_names_and_reports_the_changed_code(versions):
    results = versions[0].run_dir.parents[1]
    (results / "mine.py").write_text(CODE.format(1))
    options = {"nodes": 8, "repeats": 3, "name": "old", "results": results, "plots": False}
    testbed.simulate("latency", protocols=str(results / "mine.py"), **options)
    page = testbed.compare("old", "_$v_2$", results=results)._repr_html_()
    assert all(text in page for text in ("vs old", "_$v_2$", "The code of mine differs"))


def test_a_comparison_accepts_a_column_heading_as_its_metric(versions):
    by_heading, by_name = (
        testbed.compare("mine", "push", run=versions[0], metrics=[metric])._repr_html_()
        for metric in ("messages a host", "traffic")
    )
    assert by_heading == by_name


def test_names_and_titles_are_literal_and_a_hidden_baseline_keeps_its_verdict(versions, tmp_path):
    file, title = tmp_path / "v1.2.SVG", r"cost in $\bad$"
    where = {"protocol": "mine", "nodes": [8, 10]}
    versions[2].plot(beside=versions[1], y="rounds_to_all", where=where, title=title, output=file)
    assert all(f"<!-- {text} -->" in file.read_text() for text in (title, "_$v_2$", "holds"))


@pytest.mark.thorough
@pytest.mark.parametrize("name", [None, "infection_curve"])
def test_a_plot_shows_the_results_of_two_different_experiments(versions, name, tmp_path):
    (tmp_path / "own.toml").write_text('[grid]\nnodes = [4, 6]\nprotocol = "pull"')
    own = testbed.simulate(tmp_path / "own.toml", repeats=3, seed=1, results=tmp_path, plots=False)
    texts = [text.get_text() for text in own.plot(name, beside=versions[0]).findobj(Text)]
    assert all(any(text.startswith(each) for text in texts) for each in ("pull", "mine"))


@pytest.mark.thorough
def test_a_plot_of_the_largest_size_names_the_only_result_that_has_it(versions):
    with pytest.warns(Notice, match="The code of mine differs"):
        figure = versions[0].plot("infection_curve", beside=versions[2], where={"protocol": "mine"})
    assert "N = 10: _$v_2$ only" in figure.get_suptitle()
    assert "Only runs from _$v_2$ are drawn." in theme.captions[figure]


def invoke(result, *words):
    return CliRunner().invoke(plot, [str(result.run_dir), *words], catch_exceptions=False)


def test_the_output_is_the_only_file_that_is_written(versions, tmp_path):
    invoke(versions[0], "--output", str(tmp_path / "new/main.pdf"))
    assert [file.read_bytes()[:4] for file in tmp_path.rglob("*.*")] == [b"%PDF"]
    assert not (versions[0].run_dir / "plots").exists()


@pytest.mark.parametrize(
    ("words", "message"),
    [
        ("--output -", "ends in .png"),
        ("--output a.png --format pdf", "leave out --format"),
        ("--output a.png overview choice", "one plot"),
        ("--where nodes>=4", "write SETTING=VALUE"),
        ("--where nodes=4,5", "nodes=5: no run has this value; the runs have 4 and 6"),
        ("--where node=4", "did you mean nodes"),
    ],
)
def test_a_wrong_option_is_rejected(versions, words, message):
    with pytest.raises(UsageError, match=message):
        invoke(versions[0], *words.split())
