"""The file format: the files that a run leaves on disk.

`results` writes and reads run directories, `tables` lists their columns, and `collector` turns
traces into tables. `metadata` has everything that is needed to repeat a run. `intact` checks files
when they are read, and `disk` writes a file completely or not at all. `lab_boundary` says which
paths end with a lab.
"""
