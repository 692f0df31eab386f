"""Kills a running command with SIGKILL at random times, and checks that nothing is left behind.

    python benchmarks/kills.py --kills 200 [--seed 1] [--json]

Each process of the chain is killed in turn. Above the command these are the shell, sudo (a shell
script with that name), make and its recipe. Then follow the command itself, the first process of
its lab, the payload, the agents' fork server, an agent, and the process that delays packets if the
kernel cannot. Each of them is killed in every phase in which it exists: before there is a lab,
while the lab is built, with agents, and after them. Afterwards there must be no process, interface,
namespace, mount or lock, and no file outside of the results folder. Inside that folder, all
that the next command would not remove must be a run that opens. 200 kills take 20 minutes.
"""

from __future__ import annotations

import argparse
import json
import sys
from collections import Counter
from dataclasses import asdict
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parent.parent))

from tests.network import kills


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__.split("\n\n")[0])
    parser.add_argument("--kills", type=int, default=200, help="how many (default 200)")
    parser.add_argument("--seed", type=int, default=1, help="of the instants (default 1)")
    parser.add_argument("--json", action="store_true", help="print one JSON document")
    arguments = parser.parse_args()

    def report(kill: kills.Kill) -> None:
        if not arguments.json:
            state = "; ".join(kill.left) or "clean"
            at = f"{kill.at_s:5.2f} s, {kill.phase:5}"
            print(f"{kill.role:8} {at}  gone after {kill.gone_s:5.2f} s  {state}", flush=True)

    found = kills.series(arguments.kills, arguments.seed, report)
    clean = sum(not kill.left for kill in found)
    tally = Counter((kill.role, kill.phase) for kill in found)
    if arguments.json:
        rows = [{"role": role, "phase": phase, "kills": n} for (role, phase), n in tally.items()]
        print(
            json.dumps(
                {"schema": 1, "clean": clean, "kills": list(map(asdict, found)), "tally": rows}
            )
        )
    else:
        for (role, phase), number in sorted(tally.items()):
            print(f"{role:8} {phase:6} {number}")
        print(f"{clean}/{len(found)} clean")
    return 0 if clean == len(found) else 1


if __name__ == "__main__":
    sys.exit(main())
