"""`testbed open`: lists the stored results in a web browser."""

import os
import signal
import tempfile
import webbrowser
from contextlib import ExitStack, suppress
from pathlib import Path

import click

from testbed.cli.options import results_option
from testbed.errors import UsageError
lazy from testbed.reports.html.results_server import ResultsServer


@click.command("open")
@click.option(
    "--port",
    type=click.IntRange(0, 65535),
    metavar="N",
    default=0,
    help="Port to serve the page on. [default: any free port]",
)
@results_option
def open_(port: int, results: Path) -> int:
    """Shows all results in the browser.

    The page lists all runs with their results, compares any two of them, and shows the progress of
    running experiments. It is accessible only from this machine, and only with the token in the
    printed address. Press Ctrl-C to stop the server.
    """
    if not results.is_dir():
        raise UsageError(f"results folder {results}: not found; specify another with --results DIR")
    try:
        home = ResultsServer(results.resolve(), port)
    except OSError as error:
        raise UsageError(f"--port {port}: {error.strerror}; choose another one") from error
    with home, ExitStack() as cleanup:
        # These signals act like Ctrl-C, so that the file with the token is removed.
        for number in (signal.SIGTERM, signal.SIGHUP):
            if signal.getsignal(number) == signal.SIG_DFL:  # nohup ignores SIGHUP
                signal.signal(number, signal.default_int_handler)
                cleanup.callback(signal.signal, number, signal.SIG_DFL)
        click.echo(f"{home.address}  (press Ctrl-C to stop)")
        # Without a screen, Python would choose a browser that takes over the terminal.
        if os.environ.get("DISPLAY") or os.environ.get("WAYLAND_DISPLAY"):
            # Other users can read the browser's arguments, so a private file holds the token. It is
            # not in /tmp, which Ubuntu's browsers cannot read.
            with suppress(OSError):
                # On a full disk, closing a buffered file would raise the error a second time.
                page = tempfile.NamedTemporaryFile(
                    buffering=0, suffix=".html", prefix=".", dir=home.folder
                )
                cleanup.enter_context(page)
                page.write(f'<meta http-equiv="refresh" content="0;url={home.address}">'.encode())
                webbrowser.open(Path(page.name).as_uri())
        try:
            home.serve_forever()
        except KeyboardInterrupt:
            # Python aborts if it exits during a plot. The lock stays held, so that none starts.
            home.reading.acquire()
    return 0
