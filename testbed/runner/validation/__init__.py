"""Judges claims: `testbed validate`.

`_loading` loads the experiments that the claims need, and `_plans` makes steps of them.
`entry` runs them, and `_judging` adds samples of the models and decides. A claim with interim
analyses is judged as soon as its own experiments are done. `_resumption` continues an interrupted
validation. `_idle_work` uses the processors while hosts wait in real time, and the runner's
`_work_queue` uses all of them if the clock skips. `_early_verdicts` prints the verdicts that come
before the end.
"""
