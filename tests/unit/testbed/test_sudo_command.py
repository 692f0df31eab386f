"""Where namespaces need root, the message has a command that works when it is pasted."""

from __future__ import annotations

import shlex
import sys
from pathlib import Path

import pytest

from testbed import cli, sudo_command
from testbed.emulator.kernel import namespaces
from testbed.emulator.lab import refusals

TESTBED = shlex.join(sudo_command.spell_testbed())


@pytest.fixture(autouse=True)
def plain_environment(monkeypatch: pytest.MonkeyPatch) -> None:
    for variable in sudo_command.list_kept_variables():
        monkeypatch.delenv(variable.partition("=")[0])
    monkeypatch.setenv("PATH", "/usr/bin:/bin")


@pytest.fixture
def ubuntu(monkeypatch: pytest.MonkeyPatch) -> None:
    """AppArmor lets a plain user make namespaces, and denies the first mount in them."""

    def deny(*_: object) -> None:
        raise PermissionError(13, "Permission denied")

    def read(path: str) -> str | None:
        return "1" if path.endswith("apparmor_restrict_unprivileged_userns") else None

    explain = refusals.explain
    monkeypatch.setattr(namespaces, "mount", deny)
    monkeypatch.setattr(refusals, "explain", lambda *words: explain(*words, root=False, read=read))


@pytest.mark.network
@pytest.mark.usefixtures("ubuntu")
def test_a_refused_run_ends_with_its_command_under_sudo(capfd: pytest.CaptureFixture[str]) -> None:
    words = ["run", "latency", "--set", "nodes=[8, 16]"]
    assert cli.main(words) != 0
    program, *rest = shlex.split(capfd.readouterr().err.rpartition("with sudo: sudo ")[2])
    assert Path(program).is_absolute() and Path(program).is_file()
    assert rest[-4:] == words


@pytest.mark.network
@pytest.mark.usefixtures("ubuntu")
def test_doctor_says_that_hosts_work_with_sudo(capfd: pytest.CaptureFixture[str]) -> None:
    cli.main(["doctor"])
    shown = capfd.readouterr().out
    assert "testbed validate --sudo" in shown and f"sudo {TESTBED}\n" in shown
    assert "can only simulate" not in shown


def test_the_command_keeps_the_variables_that_it_needs(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("TESTBED_NFT_FAMILY", "a b")
    monkeypatch.setenv("PATH", "~/node/bin:/usr/bin")
    with sudo_command.running_command(["run", "chat.toml"]):
        assert sudo_command.append_to_remedy("run with sudo") == (
            "run with sudo: sudo env 'TESTBED_NFT_FAMILY=a b' "
            f'"PATH=$PATH" {TESTBED} run chat.toml'
        )
        assert sudo_command.append_to_remedy("boot another kernel") == "boot another kernel"


def test_a_script_is_repeated_with_its_python(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delitem(sys.modules, "IPython", raising=False)
    monkeypatch.setattr(sys.modules["__main__"], "__file__", __file__, raising=False)
    monkeypatch.setattr(sys, "orig_argv", ["python3", "my script.py", "-n"])
    command = f"sudo {shlex.quote(sys.executable)} 'my script.py' -n"
    assert sudo_command.append_to_remedy("run with sudo") == f"run with sudo: {command}"
    monkeypatch.delattr(sys.modules["__main__"], "__file__")  # as at Python's prompt
    assert sudo_command.append_to_remedy("run with sudo") == "run with sudo"
