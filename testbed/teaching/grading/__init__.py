"""Grades solutions of programming assignments: `testbed grade FOLDER`.

`assignments/` contains the built-in assignments, `answers/` contains their model answers, and
`assignment` loads them. `grade_one` checks one solution in a separate process with resource limits.
`grade_class` assigns a `grade` to each solution in a folder, `on_hosts` runs solutions in
emulation, and `feedback_page` writes a page for each student.

`uploaded_files` reads a folder or zip archive, `course_systems` identifies each file's author,
`submission_folders` chooses each student's solution, and `gradebook` writes the tables.
"""
