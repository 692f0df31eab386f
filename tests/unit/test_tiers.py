"""Each test is in one tier or runs on request, and a tier's last lines say what was tested."""

from __future__ import annotations

import os

import pytest

from tests import kernel_features, packages, run_tier

pytest_plugins = "pytester"

TESTS = """
import pytest
from tests import packages
from tests.tiers import first_seeds, short_if
def test_plain(): pass
def test_package(): packages.need("sh", "dash")
@pytest.mark.long
@pytest.mark.parametrize("case", [short_if(case == 0, case) for case in (0, 1)])
def test_long(case): pass
@pytest.mark.quiet
def test_quiet(): pass
@pytest.mark.browser
def test_browser(): pass
@pytest.mark.long
@pytest.mark.vm
def test_vm(): pass
@pytest.mark.long
@pytest.mark.parametrize("seed", first_seeds(1, of=2))
def test_seed(seed): pass
@pytest.mark.short
@pytest.mark.browser
@pytest.mark.thorough
def test_page(): pass
"""


@pytest.mark.parametrize(
    ("argument", "passed", "skipped", "failed"),
    [
        ("--tier=short", "plain long[0]", "", "package"),
        ("--tier=long", "long[1] quiet browser seed[0]", "", ""),
        ("--tier=thorough", "seed[1] page", "", ""),
        ("-mvm", "vm", "", ""),
        ("-mthorough", "seed[1] page", "", ""),
        ("-q", "plain package long[0] long[1] quiet seed[0]", "browser vm seed[1] page", ""),
    ],
)
def test_markers_decide_the_tier(pytester, monkeypatch, argument, passed, skipped, failed) -> None:
    monkeypatch.setattr(packages, "allowed", packages.allowed)  # the inner session sets it
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    pytester.makepyfile(TESTS)
    outcomes = pytester.inline_run("-p", "tests.tiers", "-Wignore", argument).listoutcomes()
    names = [" ".join(each.nodeid.partition("::test_")[2] for each in kind) for kind in outcomes]
    assert names == [passed, skipped, failed]


@pytest.mark.parametrize(
    ("argument", "passed"),
    [("--tier=short", "a b"), ("--tier=thorough", "c"), ("-mthorough", "c"), ("-kb or c]", "b")],
)
def test_only_the_first_cases_of_a_function_run_in_ci(pytester, monkeypatch, argument, passed):
    monkeypatch.setattr(packages, "allowed", packages.allowed)
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    marks = "@pytest.mark.ci_cases(2)\n@pytest.mark.parametrize('case', 'a b c'.split())"
    pytester.makepyfile(test_it=f"import pytest\n{marks}\ndef test_it(case): pass")
    reports = pytester.inline_run("-p", "tests.tiers", "-Wignore", argument).listoutcomes()[0]
    assert " ".join(each.nodeid[-2] for each in reports) == passed


def test_a_thorough_case_takes_no_place_in_ci(pytester, monkeypatch):
    monkeypatch.setattr(packages, "allowed", packages.allowed)
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    head = "import pytest\nfrom tests.tiers import further\n@pytest.mark.ci_cases(1)\n"
    marks = "@pytest.mark.parametrize('case', [further('a'), 'b', 'c'])"
    pytester.makepyfile(test_it=f"{head}{marks}\ndef test_it(case): pass")
    reports = pytester.inline_run("-p", "tests.tiers", "-Wignore", "--tier=short").listoutcomes()[0]
    assert [each.nodeid[-2] for each in reports] == ["b"]


def test_the_short_tier_imports_only_long_files_with_a_short_test(pytester, monkeypatch) -> None:
    monkeypatch.setattr(packages, "allowed", packages.allowed)
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    head = "import pytest\npytestmark = pytest.mark.long\n"
    pytester.makepyfile(
        test_long=head + "raise ImportError",
        test_mixed=head + "@pytest.mark.short\ndef test_one(): pass",
    )
    pytester.inline_run("-p", "tests.tiers", "-Wignore", "--tier=short").assertoutcome(passed=1)


@pytest.mark.parametrize(
    ("statuses", "problem", "flags", "status", "last_line"),
    [
        ([0, 5], None, ["--need-hosts"], 0, "The short tier passed in"),
        ([1, 0], None, [], 1, "The short tier FAILED"),
        ([0, 1], None, [], 1, "The short tier FAILED"),
        ([5, 5], None, [], 1, "The short tier FAILED"),
        ([0, 5], "refused", [], 0, "No hosts were tested"),
        ([0, 5], "refused", ["--need-hosts"], 1, "No hosts were tested"),
    ],
)
def test_a_tier_ends_with_the_right_status_and_last_line(
    monkeypatch, capsys, statuses, problem, flags, status, last_line
) -> None:
    sessions = iter(statuses)
    monkeypatch.setattr(run_tier, "run_pytest", lambda *_: next(sessions))
    monkeypatch.setattr(kernel_features, "namespaces_problem", lambda: problem)
    assert run_tier.main(["short", *flags]) == status
    assert capsys.readouterr().out.splitlines()[-1].startswith(last_line)


def test_the_slowest_files_include_the_cpu_time_of_child_processes(pytester, monkeypatch) -> None:
    monkeypatch.setattr(packages, "allowed", packages.allowed)
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    used = [0.0] * 5  # os.times(), which the inner tests advance
    monkeypatch.setattr(os, "used", used, raising=False)
    monkeypatch.setattr(os, "times", lambda: os.times_result(used))
    pytester.makepyfile(
        test_own="import os\ndef test_one(): os.used[0] += 3",
        test_parent="import os\ndef test_one(): os.used[2] += 2\ndef test_two(): os.used[3] += 5",
    )
    run = pytester.runpytest_inprocess("-p", "tests.tiers", "-Wignore", "--tier=short")
    run.stdout.fnmatch_lines(["     7 s * test_parent.py", "     3 s * test_own.py"])


def test_each_file_is_in_exactly_one_part(pytester, monkeypatch) -> None:
    monkeypatch.setattr(packages, "allowed", packages.allowed)
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    files = [f"test_part_{letter}" for letter in "abcdefghijkl"]
    pytester.makepyfile(**dict.fromkeys(files, "def test_one(): pass"))
    parts = []
    for part in ("1/3", "2/3", "3/3"):
        run = pytester.inline_run("-p", "tests.tiers", "-Wignore", f"--part={part}")
        parts.append([each.fspath.removesuffix(".py") for each in run.listoutcomes()[0]])
    assert all(parts)
    assert sorted(file for part in parts for file in part) == files


@pytest.mark.parametrize("part", ["0/4", "5/4", "2", "half"])
def test_a_part_that_does_not_exist_is_refused(capsys, part) -> None:
    with pytest.raises(SystemExit, match="2"):
        run_tier.main(["long", f"--part={part}"])
    assert f"'{part}' is no part; write 2/4" in capsys.readouterr().err
