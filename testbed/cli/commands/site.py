"""`testbed site`: builds the lecture as an interactive web page."""

from pathlib import Path

import click

from testbed.cli.options import UserPathType
lazy from testbed.teaching import site as pages


@click.command()
@click.argument("folder", metavar="DIR", type=UserPathType(path_type=Path, file_okay=False))
@click.option(
    "--pyodide",
    type=UserPathType(path_type=Path, file_okay=False),
    metavar="DIR",
    default=Path("node_modules/pyodide"),
    show_default=True,
    help="Folder containing the pyodide npm package.",
)
@click.option(
    "--one-file",
    is_flag=True,
    help="Write a page that opens directly from disk, without a web server.",
)
def site(folder: Path, pyodide: Path, one_file: bool) -> int:
    """Writes the lecture as a web page that simulates gossip in the browser.

    The command writes static files to DIR, which any web server can serve. Readers need only a
    browser.
    """
    click.echo(pages.write(folder, pyodide, one_file=one_file))
    return 0
