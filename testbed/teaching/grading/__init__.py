"""Grades solutions of programming assignments: `testbed grade FOLDER`.

`assignments/` has the shipped assignments, `answers/` their model answers, and `assignment` reads
them. `pupil` has `testbed.teaching.checker.diagnosis` find out what is wrong with a solution, in a
process of its own, with limits. `course` grades a folder of solutions, and `page` writes the
feedback for each student.
"""
