"""Runs the table of agreement on this kernel and on the stock kernel.

Each row's runs are stored in results/agreement. If all rows ran and agree, the table is written to
tests/agreement/results.md and summarized in docs/internals/agreement.md. The exit status is 1 if a
row disagrees.

Most rows send numbered datagrams for 10 rounds of 200 ms: 400 between two hosts for an impairment,
or 120 among four hosts for a fault. They compare arrivals, timing and gaps (sequences of lost
datagrams). The table shows the tolerance of 5.5 standard errors after ±. Times may also be late by
2 ms on the stock kernel, or by a tenth of a round on the local one. This allowance is doubled for
`core`, which has two links, and for times that include the receiver. It is 5.5 times as large for
`long_delay`. An empty entry means that the testbed does not use that backend for the row.
"""

from __future__ import annotations

import argparse
import os
import shutil
import subprocess
import sys
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path

from agents.options import suggest_names
from testbed.emulator import lab
from testbed.emulator.shaping.backend_choice import usable_backends
from testbed.errors import TestbedError
from tests.agreement import comparison, hosts
from tests.agreement.rows import ROWS, SECTIONS
from tests.vm import stock_kernel
from tests.vm.stock_kernel import ROOT
from tests.vm.stock_packages import Unavailable

KERNELS = ("local", "stock")
RESULTS = ROOT / "results/agreement"
PAGE = ROOT / "docs/internals/agreement.md"
TABLE = Path(__file__).with_name("results.md")
MARK = "<!-- `python -m tests.agreement.table` writes the rest of this page. -->"

Outcomes = Mapping[tuple[str, str, str], comparison.Outcome]
"""By kernel, backend and row."""


def _experiments(kernel: str, names: Sequence[str]) -> list[Path]:
    """BACKEND/ROW for each backend of a kernel that supports a row."""
    usable = hosts.BACKENDS if kernel == "stock" else lab.call(usable_backends)
    for name in names:
        if {*usable}.isdisjoint(needed := comparison.backends(name)):
            raise TestbedError(f"{name} needs {' or '.join(needed)}; see `testbed doctor`")
    return [
        Path(each, name) for each in usable for name in names if each in comparison.backends(name)
    ]


def run(kernel: str, names: Sequence[str], results: Path, *, resume: bool = False) -> None:
    """Runs rows on hosts, and late ones again. A row that fails prints why, and has no result."""
    folder, wanted = results / kernel, _experiments(kernel, names)
    wanted = [each for each in wanted if not (resume and comparison.is_done(folder / each))]
    _run_once(kernel, folder, wanted)
    ran = (each for each in wanted if comparison.latest(folder / each).exists())
    _run_once(kernel, folder, [each for each in ran if not comparison.is_done(folder / each)])


def _run_once(kernel: str, folder: Path, wanted: Sequence[Path]) -> None:
    if not wanted:
        return
    folder.mkdir(parents=True, exist_ok=True)
    for each in wanted:
        if (folder / each).exists():
            shutil.rmtree(folder / each)
    print(f"{kernel} kernel: {len(wanted)} to run", flush=True)
    arguments = ["-m", hosts.__name__, *map(str, wanted)]
    if kernel == "stock":
        stock_kernel.run(["python", *arguments], folder)
    else:
        environment = {**os.environ, "PYTHONPATH": str(ROOT)}
        subprocess.run([sys.executable, *arguments], cwd=folder, env=environment, check=False)


def outcomes(kernel: str, names: Sequence[str], results: Path) -> Outcomes:
    return {
        (kernel, each.parent.name, each.name): comparison.outcome(results / kernel / each)
        for each in _experiments(kernel, names)
    }


def problems(judged: Outcomes) -> list[str]:
    names = dict.fromkeys(name for *_, name in judged)
    return [
        *(problem for name in names for problem in comparison.against_hand(name)),
        *(f"{'/'.join(key)}: {text}" for key, each in judged.items() for text in each.problems),
    ]


def markdown(judged: Outcomes) -> Iterator[str]:
    columns = dict.fromkeys(key[:2] for key in judged)
    versions = {kernel: each.kernel.partition("-")[0] for (kernel, *_), each in judged.items()}
    kernels = ", ".join(f"{kernel}: Linux {version}" for kernel, version in versions.items())
    late = sum(each.late_runs for each in judged.values())
    yield f"Emulated experiments: {len(judged)} ({kernels}). Runs discarded as late: {late}."
    head = ["Row", "Experiment", "Figure", "By hand", "Simulator", *map(" ".join, columns)]
    for title, rows in SECTIONS.items():
        names = [name for name in rows if any(key[2] == name for key in judged)]
        if names:
            yield f"\n### {title}\n\n| {' | '.join(head)} |\n{'|---' * len(head)}|"
        for name in names:
            row = rows[name]
            first = [f"`{name}`", row.words]
            means = [each.means if (each := judged.get((*at, name))) else {} for at in columns]
            for figure, values in comparison.simulated(name).items():
                allowed = comparison.tolerance(name, figure, row.settings["repeats"])
                simulated = f"{_number(values.mean())} ± {round(allowed, 2):.2g}".removesuffix(
                    " ± 0"
                )
                cells = [*first, figure.name, _number(row.by_hand[figure]), simulated]
                yield f"| {' | '.join(cells + [_number(each.get(figure)) for each in means])} |"
                first = ["", ""]


def _number(value: float | None) -> str:
    return "" if value is None else f"{round(value, 1 if value >= 10 else 2):g}"


def publish(table: str) -> None:
    """Stores a complete table in which all rows agree, and writes its summary to the manual."""
    TABLE.write_text(f"{table}\n", encoding="utf-8")
    summary = (
        f"All {len(ROWS)} rows agree with the simulator on every backend that supports them. "
        f"The measurements are in `{TABLE.relative_to(ROOT)}`.\n{table.splitlines()[0]}\n"
    )
    handwritten = PAGE.read_text(encoding="utf-8").partition(MARK)[0]
    PAGE.write_text(f"{handwritten}{MARK}\n\n{summary}", encoding="utf-8")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("rows", nargs="*", help=f"only some of: {', '.join(ROWS)}")
    parser.add_argument("--kernel", choices=KERNELS, help="only this kernel")
    parser.add_argument("--resume", action="store_true", help="keep results, also of older code")
    arguments = parser.parse_args()
    for name in set(arguments.rows) - ROWS.keys():
        parser.error(f"unknown row {name!r}; {suggest_names(name, ROWS)}")
    names, judged = [*dict.fromkeys(arguments.rows or ROWS)], {}
    try:
        for kernel in [arguments.kernel] if arguments.kernel else KERNELS:
            run(kernel, names, RESULTS, resume=arguments.resume)
            judged |= outcomes(kernel, names, RESULTS)
    except (Unavailable, TestbedError) as error:
        parser.exit(2, f"{kernel} kernel: {error}\n")
    except KeyboardInterrupt:
        parser.exit(130, "interrupted; --resume continues\n")
    text, failures = "\n".join(markdown(judged)), problems(judged)
    print(text, "", *failures or ["No row disagrees."], sep="\n")
    if not (failures or arguments.rows or arguments.kernel):
        publish(text)
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main())
