"""For authors of protocols, and for classes.

`checker/` tests a protocol without a network (`testbed check`), `grading/` grades programming
assignments (`testbed grade`), and `site/` is the lecture as a page that simulates in the browser
(`testbed site`).
"""
