"""setup.sh with stand-ins for Python, apt-get and sudo: what it asks for, makes, keeps and says."""

from __future__ import annotations

import os
import pty
import re
import shutil
import subprocess
import tomllib
from pathlib import Path

import pytest
from packaging.version import Version

from testbed.install import clone_libraries
from tests import packages
from topologies.script import OLDEST_PYTHON

pytestmark = pytest.mark.long

ROOT = Path(__file__).parents[2]

# Says which Python it is, makes a .venv, and writes down which libraries it is to install.
PYTHON = """#!/bin/sh
log() { echo "$*" >>"$LOG"; }
version=${VERSION:-3.15}
case $0 in *cpython-3.15* | *.venv/bin/*) version=3.15 NO_VENV= ;; esac
case "$1 $2" in -c*ensurepip*) [ -z "${NO_VENV:-}" ] || exit 1 ;; esac
case "$1 $2" in
-c*version_info*15*) [ "$version" = 3.15 ] || exit 1 ;;
-c*base_prefix*) echo "/fake 3 15" ;;
-c*_base_executable*) cat .venv/base ;;
-c*version_info*) echo "$version" ;;
"-m venv")
    log "$@"
    for place; do :; done
    mkdir -p "$place/bin"
    cp "$0" "$place/bin/python"
    echo "$0" >"$place/base"
    ;;
*--python)
    log "$@"
    cp "$0" "$4/uv/bin/uv"
    [ "${FAIL:-}" != python ] || exit 1
    mkdir -p "$4/cpython-3.15.1/bin"
    cp "$0" "$4/cpython-3.15.1/bin/python3"
    ;;
testbed/install/libraries.py*)
    log "$@"
    echo "Resolved 34 packages"
    echo "${NOTE:-+ numpy}" >&2
    sleep "${TAKES_S:-0}"
    case "${FAIL:-}" in fetching) exit 1 ;; installing) >.venv/.unfinished; exit 1 ;; esac
    ;;
esac
"""
LOGS = '#!/bin/sh\necho "$(basename "$0") $*" >>"$LOG"\n'
NEEDED = (
    *("basename", "cat", "chmod", "cp", "cut", "dirname", "env", "flock", "id", "mkdir", "mv"),
    *("mktemp", "rm", "sed", "sh", "sha256sum", "sleep", "sort", "stat", "tail", "tr", "uname"),
)
LOCKS = ("requirements.lock", "requirements-dev.lock")
MAIN = f"testbed/install/libraries.py {LOCKS[0]}"
ALL = f"{MAIN} {LOCKS[1]}"
FETCH = "python install --no-bin --install-dir .venv-python 3.15"
VENV = "-m venv --without-pip .venv"
COMMANDS = ("brctl", "iperf", "ip", "tc", "ping", "mnexec", "ifconfig", "nft", "tcpdump", "sysctl")


class Clone:
    """A folder with setup.sh, and a PATH on which only stand-ins are found."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder / "a clone"
        self.folder.mkdir()
        self.bin = folder / "bin"
        self.bin.mkdir()
        self.log = folder / "log"
        for name in ("setup.sh", "pyproject.toml", *LOCKS):
            shutil.copy(ROOT / name, self.folder)
        script = self.folder / "setup.sh"
        # On the machine itself tc and nft would be found.
        text = script.read_text().replace(":/usr/sbin:/sbin", "")
        script.write_text(re.sub("/usr(/local)?/bin/python", f"{self.bin}/python", text))
        for name in NEEDED:
            (self.bin / name).symlink_to(str(shutil.which(name)))
        for name in COMMANDS:
            self.program(name, LOGS)
        self.program("python3", PYTHON)

    def program(self, name: str, text: str) -> None:
        path = self.bin / name
        path.unlink(missing_ok=True)
        path.write_text(text)
        path.chmod(0o755)

    def without(self, *names: str) -> None:
        for name in names:
            (self.bin / name).unlink()

    def setup(
        self, *more: str, stderr: int = subprocess.PIPE, **environment: str
    ) -> subprocess.CompletedProcess[str]:
        self.log.write_text("")
        variables = {"PATH": str(self.bin), "LOG": str(self.log)}
        command = [str(self.bin / "sh"), str(self.folder / "setup.sh"), *more]
        variables |= {"TMPDIR": str(self.folder), **environment}
        return subprocess.run(
            command, env=variables, stdout=subprocess.PIPE, stderr=stderr, text=True, cwd="/"
        )

    def done(self) -> list[str]:
        """What the last set-up did, one line a call."""
        return self.log.read_text().splitlines()


@pytest.fixture
def clone(tmp_path: Path) -> Clone:
    return Clone(tmp_path)


@pytest.fixture
def finished(clone: Clone) -> Clone:
    done = clone.setup()
    assert done.returncode == 0, done.stderr
    return clone


def test_a_fresh_clone_gets_a_venv_with_the_libraries_of_the_main_job(clone: Clone) -> None:
    done = clone.setup()
    assert done.returncode == 0, done.stderr
    assert clone.done() == [VENV, MAIN]


def test_the_rest_is_added_once(finished: Clone) -> None:
    assert finished.setup("--all").returncode == 0
    assert finished.done() == [ALL]
    assert finished.setup("--all").stderr == ""
    assert finished.setup().stderr == ""


def test_a_venv_of_a_former_version_keeps_all_its_libraries(finished: Clone) -> None:
    stamp = finished.folder / ".venv" / ".setup"
    place = stamp.read_text().splitlines()[0]
    stamp.write_text(f"{place}\n{'0' * 64}  -\n")
    assert finished.setup().returncode == 0
    assert finished.done() == [ALL]


def test_an_unknown_argument_is_an_error(clone: Clone) -> None:
    done = clone.setup("--al")
    assert (done.returncode, clone.done()) == (1, [])
    assert "--al: unknown option; use --all" in done.stderr


def test_a_finished_set_up_does_and_says_nothing(finished: Clone) -> None:
    done = finished.setup()
    assert (done.returncode, done.stdout, done.stderr) == (0, "", "")
    assert finished.done() == []


def test_a_changed_lock_brings_the_venv_up_to_date(finished: Clone) -> None:
    with open(finished.folder / "requirements.lock", "a") as lock:
        lock.write("# changed\n")
    assert finished.setup().returncode == 0
    assert finished.done() == [MAIN]
    assert finished.setup().stderr == ""


def test_an_update_that_cannot_be_fetched_keeps_the_venv(finished: Clone) -> None:
    (finished.folder / "requirements.lock").write_text("setuptools==1\n")
    done = finished.setup(FAIL="fetching")
    assert done.returncode == 1
    assert ".venv is unchanged" in done.stderr
    assert finished.setup().returncode == 0
    assert finished.done() == [MAIN]


def test_an_interrupted_set_up_is_made_anew(clone: Clone) -> None:
    assert clone.setup(FAIL="installing").returncode != 0
    assert clone.setup().returncode == 0
    assert clone.done() == [VENV, MAIN]
    assert clone.setup().stderr == ""


def test_an_interrupted_update_is_made_anew(finished: Clone) -> None:
    (finished.folder / "requirements.lock").write_text("setuptools==1\n")
    assert finished.setup(FAIL="installing").returncode != 0
    assert finished.setup().returncode == 0
    assert finished.done() == [VENV, MAIN]


def test_a_moved_clone_gets_a_new_venv(finished: Clone) -> None:
    finished.folder = finished.folder.rename(finished.folder.with_name("moved"))
    assert finished.setup().returncode == 0
    assert finished.done() == [VENV, MAIN]
    assert not (finished.folder / ".venv-old").exists()


@pytest.fixture
def user(clone: Clone) -> Clone:
    """A clone on a machine without nft and mnexec, whose user is not root."""
    clone.without("nft", "mnexec", "id")
    clone.program("id", "#!/bin/sh\necho 1000\n")
    clone.program("apt-get", LOGS)
    return clone


def test_missing_packages_are_named_with_their_reason_and_installed_by_sudo(user: Clone) -> None:
    user.program("sudo", LOGS)
    done = user.setup("--all")
    assert done.returncode == 0, done.stderr
    assert "nftables: counts and drops packets" in done.stderr
    calls = [line for line in user.done() if line.startswith("sudo")]
    assert calls[-1].endswith("--no-install-recommends mininet nftables")


def test_only_the_tests_need_the_other_programs_of_stock_mininet(user: Clone) -> None:
    user.without("brctl", "ip", "ping", "tcpdump")
    user.program("sudo", LOGS)
    assert user.setup().returncode == 0
    calls = [line for line in user.done() if line.startswith("sudo")]
    assert calls[-1].endswith("--no-install-recommends iproute2 iputils-ping mininet nftables")


def test_the_package_that_makes_a_venv_fits_the_python(user: Clone) -> None:
    user.program("sudo", LOGS)
    done = user.setup(NO_VENV="1")
    assert "python3.15-venv: creates the virtual environment .venv" in done.stderr
    assert user.done()[-1].endswith("nftables python3.15-venv")
    assert (done.returncode, "cannot create .venv" in done.stderr) == (1, True)


def test_package_lists_are_updated_only_if_packages_cannot_be_fetched(user: Clone) -> None:
    user.program("sudo", LOGS)
    user.setup()
    assert not any("update" in line for line in user.done())
    user.program("sudo", LOGS + 'case "$*" in *download-only*) exit 100 ;; esac\n')
    (user.folder / ".venv" / ".setup").unlink()
    user.setup()
    calls = [line for line in user.done() if "apt-get" in line]
    assert ["update" in line for line in calls] == [False, True, False]


def test_each_step_is_one_line_and_leaves_no_log(user: Clone) -> None:
    user.program("sudo", '#!/bin/sh\nexec "$@"\n')
    user.program("true", "#!/bin/sh\n")
    user.program("apt-get", "#!/bin/sh\necho Unpacking nftables; echo debconf >&2\n")
    done = user.setup()
    assert done.stdout == ""
    begun = [line.split()[1] for line in done.stderr.splitlines()]
    assert begun[0] == "missing"
    assert begun[1:] == ["nftables:", "mininet:", "installing", "creating", "compiling", "ready;"]
    assert not list(user.folder.glob("tmp.*"))


def test_a_step_that_fails_shows_its_whole_log(clone: Clone) -> None:
    assert "Resolved 34 packages\n+ numpy\n" in clone.setup(FAIL="installing").stderr


def test_a_note_of_a_step_is_shown_without_the_log(clone: Clone) -> None:
    said = clone.setup(NOTE="setup: using pip").stderr
    assert "setup: using pip\n" in said
    assert "Resolved" not in said


def test_a_terminal_shows_the_seconds_and_the_newest_line_of_a_step(clone: Clone) -> None:
    screen, terminal = pty.openpty()
    assert clone.setup(stderr=terminal, TAKES_S="2").returncode == 0
    shown = os.read(screen, 4096).decode()
    os.close(screen)
    os.close(terminal)
    assert "\r\033[K  1 s  + numpy\r\033[K" in shown


def test_a_refusal_of_sudo_names_the_command_to_ask_for(user: Clone) -> None:
    user.program("sudo", LOGS + "exit 1\n")
    assert "as root: apt-get update && apt-get install" in user.setup().stderr
    assert user.done() == ["sudo env true", VENV, MAIN]


def test_packages_can_be_named_without_installing_them(clone: Clone) -> None:
    assert clone.setup("--packages").returncode == 0
    clone.without("nft", "iperf")
    done = clone.setup("--packages")
    assert (done.returncode, clone.done()) == (1, [])
    assert "nftables: counts and drops packets" in done.stderr
    assert done.stderr.endswith("apt-get install --no-install-recommends iperf nftables\n")


def test_root_needs_no_sudo(clone: Clone) -> None:
    clone.without("nft", "id")
    clone.program("id", "#!/bin/sh\necho 0\n")
    clone.program("apt-get", LOGS)
    assert clone.setup().returncode == 0
    assert clone.done()[0].startswith("apt-get")


def test_without_root_and_sudo_the_command_to_ask_for_is_named(user: Clone) -> None:
    done = user.setup()
    assert "packages missing: mininet nftables" in done.stderr
    assert "apt-get install --no-install-recommends mininet nftables" in done.stderr
    assert user.done() == [VENV, MAIN]


@pytest.mark.parametrize(
    ("manager", "remedy"),
    [
        ("dnf", "as root: dnf install iputils mininet nftables"),
        ("pacman", "as root: pacman -S --needed iputils nftables; from the AUR: mininet"),
        ("apk", "command: apt-get install --no-install-recommends iputils-ping mininet nftables"),
    ],
)
def test_without_apt_the_packages_are_named_and_the_libraries_installed(
    user: Clone, manager: str, remedy: str
) -> None:
    user.without("apt-get", "ping")
    user.program(manager, LOGS)
    done = user.setup()
    assert done.returncode == 0
    assert "needs apt-get; " in done.stderr and f"{remedy}\n" in done.stderr
    assert user.done() == [VENV, MAIN]


def test_under_sudo_the_venv_is_made_by_the_caller(clone: Clone) -> None:
    clone.without("id")
    clone.program("id", "#!/bin/sh\necho 0\n")
    clone.program("setpriv", LOGS)
    clone.program("getent", "#!/bin/sh\necho me:x:1000:1000::/the/home:/bin/sh\n")
    assert clone.setup(SUDO_UID="1000", SUDO_GID="1000").returncode == 0
    assert clone.done()[-1] == (
        "setpriv --reuid 1000 --regid 1000 --init-groups env HOME=/the/home sh ./setup.sh"
    )
    assert not (clone.folder / ".venv").exists()


@pytest.mark.skipif(os.getuid() == 0, reason="root may write everywhere")
def test_a_venv_of_somebody_else_is_an_error(finished: Clone) -> None:
    (finished.folder / "requirements.lock").write_text("setuptools==1\n")
    (finished.folder / ".venv").chmod(0o555)
    done = finished.setup()
    (finished.folder / ".venv").chmod(0o755)
    assert done.returncode == 1
    assert "remove it first" in done.stderr


@pytest.mark.parametrize("version", ["3.8", "3.11", "3.16"])
def test_a_python_that_does_not_fit_fetches_one_that_does(clone: Clone, version: str) -> None:
    clone.program("apt-get", LOGS)
    done = clone.setup(VERSION=version)
    assert done.returncode == 0, done.stderr
    assert f"python3 is Python {version}, and the libraries need Python 3.15" in done.stderr
    assert "fetching Python 3.15 with uv" in done.stderr
    assert re.search("creating .venv with .*/.venv-python/cpython-3.15", done.stderr)
    assert clone.done()[2:] == [VENV, MAIN]
    assert clone.setup(VERSION=version).stderr == ""


def test_a_python_that_cannot_be_fetched_is_an_error_with_the_command(clone: Clone) -> None:
    done = clone.setup(VERSION="3.10", FAIL="python")
    assert done.returncode == 1
    *_, command, last = done.stderr.splitlines()
    assert command.endswith(f" .venv-python/uv/bin/uv {FETCH}")
    assert "no Python 3.15 found" in last


def test_an_old_python_without_pip_gets_its_package_or_the_command(user: Clone) -> None:
    user.program("sudo", LOGS)
    done = user.setup(VERSION="3.10", NO_VENV="1")
    assert user.done()[-1].endswith("nftables python3-venv")
    assert done.returncode == 1
    assert "install uv" in done.stderr and f"  uv {FETCH}\n" in done.stderr


def test_without_any_python_the_uv_of_the_user_fetches_one(clone: Clone) -> None:
    (clone.bin / "python3").rename(clone.folder / "download")
    place = ".venv-python/cpython-3.15.1/bin"
    clone.program("uv", f"{LOGS}mkdir -p {place}; cp download {place}/python3\n")
    assert clone.setup().returncode == 0
    assert clone.done() == [f"uv {FETCH}", VENV, MAIN]


def test_a_python_that_was_named_once_stays_in_use(clone: Clone) -> None:
    named = (clone.bin / "python3").rename(clone.folder / "mine")
    assert clone.setup(PYTHON=str(named)).returncode == 0
    done = clone.setup()
    assert (done.returncode, done.stderr) == (0, "")


def test_the_python_of_an_activated_venv_can_be_named(finished: Clone) -> None:
    done = finished.setup(PYTHON=str(finished.folder / ".venv/bin/python"))
    assert (done.returncode, done.stderr, finished.done()) == (0, "", [])


def test_an_unfit_python_does_not_replace_a_venv(finished: Clone) -> None:
    finished.program("python3.8", PYTHON.replace("3.15}", "3.8}"))
    done = finished.setup(PYTHON="python3.8")
    assert (done.returncode, finished.done()) == (0, [])
    assert "PYTHON=python3.8 is ignored" in done.stderr


def test_uv_helps_if_the_package_that_makes_a_venv_cannot_be_installed(user: Clone) -> None:
    place = ".venv-python/cpython-3.15.1/bin"
    user.program("uv", f"{LOGS}mkdir -p {place}; cp '{user.bin}/python3' {place}\n")
    assert user.setup(NO_VENV="1").returncode == 0
    assert user.done() == [f"uv {FETCH}", VENV, MAIN]


@pytest.mark.parametrize(("group", "calls"), [("students", []), ("sudo", ["sudo env true"])])
def test_only_administrators_meet_sudo_again(user: Clone, group: str, calls: list[str]) -> None:
    user.program("id", f'#!/bin/sh\n[ "$1" = -u ] && echo 1000 || echo me {group}\n')
    user.program("sudo", LOGS + "exit 1\n")
    user.setup()
    assert "packages missing" in user.setup().stderr
    assert user.done() == ["sudo -n -l env true", *calls]


def test_sudo_without_a_password_needs_no_group(user: Clone) -> None:
    user.program("id", '#!/bin/sh\n[ "$1" = -u ] && echo 1000 || echo vagrant\n')
    user.program("sudo", LOGS)
    user.setup()
    assert "packages missing" not in user.setup().stderr
    assert user.done()[-1].endswith("--no-install-recommends mininet nftables")


def test_a_named_python_that_does_not_exist_is_an_error(clone: Clone) -> None:
    done = clone.setup(PYTHON="pyhton3")
    assert (done.returncode, clone.done()) == (1, [])
    assert "PYTHON=pyhton3: no such program" in done.stderr


@pytest.fixture
def mac(clone: Clone) -> Clone:
    """A clone on a machine without the programs of Linux and GNU."""
    clone.without(*COMMANDS, "flock", "sha256sum", "stat")
    for name in ("perl", "shasum"):
        (clone.bin / name).symlink_to(packages.need(name, "perl"))
    clone.program("uname", '#!/bin/sh\n[ "$1" = -s ] && echo Darwin || echo "${CPU:-arm64}"\n')
    clone.program("xcode-select", '#!/bin/sh\nexit "${NO_TOOLS:-0}"\n')
    return clone


def test_a_mac_gets_a_python_and_the_libraries_but_no_packages(mac: Clone) -> None:
    done = mac.setup(VERSION="3.9")
    assert done.returncode == 0, done.stderr
    assert mac.done()[2:] == [VENV, MAIN]
    assert "packages" not in done.stderr and "not found" not in done.stderr
    assert mac.setup(VERSION="3.9").stderr == ""
    (mac.folder / "requirements.lock").write_text("setuptools==1\n")
    assert (mac.setup(VERSION="3.9").returncode, mac.done()) == (0, [MAIN])


def test_the_stub_of_a_mac_without_developer_tools_is_not_started(mac: Clone) -> None:
    mac.program("python3", LOGS)
    done = mac.setup(NO_TOOLS="1")
    assert (done.returncode, mac.done()) == (1, [])
    assert f"  uv {FETCH}\n" in done.stderr


def test_an_intel_mac_is_told_its_two_ways(mac: Clone) -> None:
    done = mac.setup(CPU="x86_64")
    assert (done.returncode, mac.done()) == (1, [])
    assert "pip install --prefer-binary ." in done.stderr and "vagrant up" in done.stderr


def test_vagrant_names_the_libvirt_plugin_for_both_of_its_distributions() -> None:
    message = (ROOT / "vagrant/provider_choice.rb").read_text().partition("<<~TEXT")[2]
    assert "apt-get install vagrant-libvirt" in message
    assert "vagrant plugin install vagrant-libvirt" in message


def test_the_set_up_takes_the_version_of_python_that_the_project_names() -> None:
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
    (oldest,) = re.findall(r"Python :: 3\.(\d+)", str(project["classifiers"]))
    assert project["requires-python"] == f">=3.{oldest}"  # only the lock file has an upper limit
    script = (ROOT / "setup.sh").read_text()
    assert f"needed=3.{oldest}\n" in script
    assert f"sys.version_info[:2] != (3, {oldest})" in script
    assert (3, int(oldest)) == OLDEST_PYTHON == clone_libraries._OLDEST_PYTHON


def test_another_system_is_sent_to_the_virtual_machine(clone: Clone) -> None:
    clone.without("uname")
    clone.program("uname", "#!/bin/sh\necho MINGW64_NT-10.0\n")
    done = clone.setup()
    assert done.returncode == 1
    assert "vagrant up" in done.stderr


def locked() -> dict[str, str]:
    """Each requirement of the lock files, with its block of hashes."""
    text = "".join((ROOT / name).read_text() for name in LOCKS)
    return dict(re.findall(r"^([a-z0-9.-]+)==(.*(?:\n    .*)*)", text, re.M))


def test_every_locked_requirement_has_a_hash() -> None:
    assert len(locked()) > 20
    assert all("--hash=sha256:" in block for block in locked().values())


def test_every_dependency_is_locked() -> None:
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
    wanted = [*project["dependencies"], *project["optional-dependencies"]["dev"]]
    names = {re.split(r"[<>=\[ ]", requirement)[0] for requirement in wanted}
    assert names <= set(locked())


def test_the_oldest_uv_that_is_allowed_knows_system_certs() -> None:
    """uv's changelog has the option under 0.11.0."""
    group = tomllib.loads((ROOT / "pyproject.toml").read_text())["dependency-groups"]["setup"]
    (oldest,) = [each.removeprefix("uv>=") for each in group if each.startswith("uv")]
    assert Version("0.11") <= Version(oldest) <= Version(locked()["uv"].split()[0])


@pytest.mark.parametrize("name", LOCKS)
def test_the_lock_files_hold_no_option_and_no_address(name: str) -> None:
    lines = (ROOT / name).read_text().splitlines()
    assert all(re.match(r"#|[a-z0-9.-]+==|    --hash=sha256:", line) for line in lines)
