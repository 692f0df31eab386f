"""Tools for protocol authors and teachers.

`checker/` tests a protocol without a network (`testbed check`), `grading/` grades programming
assignments (`testbed grade`), and `site/` builds the lecture's web page, which runs simulations in
the browser (`testbed site`).
"""
