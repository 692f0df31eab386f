"""Runs experiments on other machines, over ssh or on a Dask cluster.

The user's machine loads and checks an experiment, evaluates its results and draws the plots. The
remote machine only runs the hosts. Both must have the same code, so they compare a hash of it
before each job.

`machines` lists the remote machines, and `connection` is a verified ssh connection to one of them.
`ssh_endpoint` is a script that runs there and is sent with each request. `source_archive` packs the
code that `setup` sends, and `job_archive` packs an experiment. `job` is one experiment on the
remote machine; it continues if the connection breaks. `dispatch` starts jobs, follows them, and
fetches their results. `dask_cluster`, `dask_worker` and `fork_server` do the same on a cluster.
"""
