"""Grades solutions of programming assignments: `testbed grade FOLDER`.

`assignments/` has the shipped assignments, `answers/` their model answers, and `assignment` reads
them. `grade_one` has the checker diagnose one solution, in a process of its own, with limits.
`grade_class` gives each solution of a folder its `grade`, `on_hosts` also runs them on hosts, and
`feedback_page` writes a page for each student.
"""
