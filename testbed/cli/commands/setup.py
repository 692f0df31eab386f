"""`testbed setup`: installs the missing Debian packages."""

import subprocess

import click

lazy from testbed.install import commit


@click.command()
def setup() -> int:
    """Lists the Debian packages that are missing.

    It also prints the command that installs them. In a clone, `make setup-all` does it for you.
    """
    script = commit.set_up_file("setup.sh")
    return subprocess.run(["sh", str(script), "--packages"], check=False).returncode
