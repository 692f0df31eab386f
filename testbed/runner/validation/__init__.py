"""Tests the built-in claims, for `testbed validate`.

`loading` loads the experiments that the claims need, and `plans` turns them into steps. `entry`
schedules the steps, `executor` runs them, and `judging` adds samples of the models and decides. A
claim with interim analyses is evaluated as soon as its own experiments are done. `resumption`
continues an interrupted validation. `idle_work` uses the processors while hosts wait in real time,
and the runner's `work_queue` uses all of them in virtual time. `early_verdicts` prints the verdicts
that come before the end.

Experiments are scheduled as follows:

- Small streams mostly wait, so two run per CPU core, each in its own lab. One that is still late
  runs again alone. Its first runs stay on disk, and the output lists them.
- Other real-time experiments use the whole machine, and run alone. On two cores, even overlapping
  one cell with the end of another causes so many late runs that it saves no time.
- Experiments in virtual time with up to 256 hosts share a queue with simulations and model samples.
  It has one worker per core, provided that 0.5 GB is free for each and for the command itself.
- The first claim is evaluated as soon as its experiment ends, and its plot goes into `early/` in
  that run directory. Only the later evaluation of its whole family is stored.
"""
