"""Installs the libraries of a clone into the `.venv` whose Python runs this file.

uv needs seconds for that, and pip needs minutes. So pip only fetches uv, and installs the libraries
itself where uv does not run. uv does not read pip's configuration; this file passes it on.
Only the settings that say how to fetch libraries count. Others, such as `user` or `target`, would
install them outside `.venv`.

    libraries.py LOCK...                            installs the libraries
    libraries.py --python VERSION FOLDER LOCK       installs only uv, which fetches a Python

setup.sh runs this file alone, so it imports nothing of the testbed. The second form is for systems
without a suitable Python, so this file runs with Python 3.8, too.
"""

from __future__ import annotations

import ast
import math
import os
import re
import subprocess
import sys
import sysconfig
import zipfile
from collections.abc import Iterable, Mapping
from importlib.util import find_spec
from pathlib import Path

PLACE = Path(sys.prefix)
UNFINISHED = PLACE / ".unfinished"
"""Exists while the libraries may be incomplete. setup.sh does not use such a `.venv` again."""

PIP = (sys.executable, "-m", "pip")
UV = str(PLACE / "bin" / "uv")

VALUES = {
    "constraint": "--constraints",
    "extra-index-url": "--extra-index-url",
    "find-links": "--find-links",
    "index-url": "--index-url",
    "trusted-host": "--allow-insecure-host",
}
"""uv's options for those settings of pip that can have several values."""

SWITCHES = {"no-cache-dir": "--no-cache", "no-index": "--no-index"}

VARIABLES = {
    "cert": "SSL_CERT_FILE",
    "client-cert": "SSL_CLIENT_CERT",
    "proxy": "ALL_PROXY",
    "retries": "UV_HTTP_RETRIES",
    "timeout": "UV_HTTP_TIMEOUT",
}
"""The environment variables by which uv is told other settings of pip."""

FETCHING = {
    *VALUES,
    *SWITCHES,
    *VARIABLES,
    *("cache-dir", "keyring-provider", "no-input", "no-proxy-env"),
    *("resume-retries", "use-deprecated", "use-feature"),
}
"""The settings of pip that count."""

WITHOUT_EFFECT = {
    *("break-system-packages", "config-file", "disable-pip-version-check", "no-color"),
    *("no-python-version-warning", "no-warn-script-location", "prefer-binary", "progress-bar"),
    *("quiet", "require-virtualenv", "root-user-action", "verbose"),
}
"""Settings that would change nothing here. The user is told of all others that are left out."""

ALIASES = {"default-timeout": "timeout", "pypi-url": "index-url"}
YES = ("1", "on", "t", "true", "y", "yes")


def main(locks: list[str]) -> int:
    """Installs what the lock files name, and the command `testbed`. Returns an exit status."""
    settings = _read_pip_settings()
    if left_out := sorted(settings.keys() - FETCHING - WITHOUT_EFFECT):
        _print_notice(f"these pip settings are ignored for .venv: {', '.join(left_out)}")
    return 0 if _install_libraries(locks, settings) else 1


def _install_libraries(locks: list[str], settings: Mapping[str, str]) -> bool:
    """Installs the libraries with uv, or else with pip. Returns whether that succeeded."""
    pinned, for_pip = requirements(locks), _make_pip_variables(settings)
    if _has_uv() or (_install_with_pip([pinned["uv"]], for_pip) and _has_uv()):
        options, variables = for_uv(settings)
        uv = [UV, "pip", "install", *options]
        if _run_installer([*uv, *_repeat_option("-r", locks)], variables) and _run_installer(
            [*uv, *CLONE], variables
        ):
            return True
        _print_notice("uv failed, see above; trying pip, which takes a few minutes")
    else:
        _print_notice("uv does not run here; using pip, which takes a few minutes")
    pinned.pop("uv", None)
    clone = [*PIP, "install", *UNAIDED, *CLONE]
    return _install_with_pip(pinned.values(), for_pip) and _run_installer(clone, for_pip)


def fetch_python(version: str, folder: str, lock: str) -> int:
    """Installs the uv of the lock file, and with it a Python into the folder. Returns an exit
    status."""
    settings = _read_pip_settings()
    # Without a build for this machine, pip would try to compile uv.
    for_pip = {**_make_pip_variables(settings), "PIP_ONLY_BINARY": ":all:"}
    if not _install_with_pip([requirements([lock])["uv"]], for_pip):
        return 1
    _, variables = for_uv(settings)
    install = [UV, "python", "install", "--system-certs", "--no-bin", "--install-dir", folder]
    return 0 if _run_installer([*install, version], variables) else 1


UNAIDED = ("--no-deps", "--no-build-isolation")
"""Both programs install what the lock files name, and nothing else."""

CLONE = ("--editable", ".")
"""The command `testbed`, which runs the code of this clone."""


def requirements(locks: Iterable[str]) -> dict[str, str]:
    """Returns each library's entry in the lock files (version and hashes), by the library's
    name."""
    text = "\n".join(Path(lock).read_text() for lock in locks)
    return {each[1]: each[0] for each in re.finditer(r"^([\w.-]+)==.*(?:\n    .*)*", text, re.M)}


def for_uv(settings: Mapping[str, str]) -> tuple[list[str], dict[str, str]]:
    """Translates settings of pip into uv's options and environment variables."""
    # pip takes a library from any index that has it, and trusts the system's certificates.
    options = [*UNAIDED, "--python", sys.executable]
    options += ["--index-strategy", "unsafe-best-match", "--system-certs"]
    for name, option in VALUES.items():
        values = [os.path.expanduser(value) for value in settings.get(name, "").split()]
        if name == "find-links":  # pip ignores a missing folder, but uv stops
            values = [value for value in values if "://" in value or os.path.exists(value)]
        options += _repeat_option(option, values)
    if settings.get("no-index", "").lower() in YES:
        options.append(SWITCHES["no-index"])
    if "no-cache-dir" in settings:  # for pip, even "false" switches the cache off
        options.append(SWITCHES["no-cache-dir"])
    elif "cache-dir" in settings:
        options += ["--cache-dir", os.path.expanduser(f"{settings['cache-dir']}/uv")]
    if settings.get("keyring-provider") == "subprocess":
        options += ["--keyring-provider", "subprocess"]
    requests = os.environ.get("REQUESTS_CA_BUNDLE") or os.environ.get("CURL_CA_BUNDLE")
    variables = {"SSL_CERT_FILE": requests} if requests else {}
    for name in VARIABLES.keys() & settings.keys():
        variables[VARIABLES[name]] = os.path.expanduser(settings[name])
    if "timeout" in settings:  # uv takes whole seconds only
        variables[VARIABLES["timeout"]] = str(math.ceil(float(settings["timeout"])))
    return options, variables


def _make_pip_variables(settings: Mapping[str, str]) -> dict[str, str]:
    """Returns environment variables that give pip only the settings on how to fetch packages, and
    keep it from reading configuration files."""
    given = {
        f"PIP_{name.upper().replace('-', '_')}": settings[name]
        for name in FETCHING & settings.keys()
    }
    return {"PIP_CONFIG_FILE": os.devnull, "PIP_DISABLE_PIP_VERSION_CHECK": "1", **given}


def _read_pip_settings() -> dict[str, str]:
    """Returns pip's configuration, from its files and from the environment."""
    if find_spec("pip") is None:
        _unpack_pip()
    # `pip config` obeys the settings too: with these, it would list only one file, or nothing.
    all_files = dict.fromkeys(("PIP_GLOBAL", "PIP_QUIET", "PIP_SITE", "PIP_USER"), "0")
    listed = subprocess.check_output(
        [*PIP, "config", "list"], env={**os.environ, **all_files}, text=True
    )
    given = [  # later settings replace earlier ones, unless they are empty
        (name, str(ast.literal_eval(value)))
        for section in ("global", "install")
        for name, value in re.findall(rf"^{section}\.([^=]+)=(.*)", listed, re.M)
    ]
    given += [
        (name[len("PIP_") :].lower().replace("_", "-"), value)
        for name, value in os.environ.items()
        if name.startswith("PIP_")
    ]
    return {ALIASES.get(name, name): value for name, value in given if value}


def _unpack_pip() -> None:
    """Unpacks the pip that comes with Python, which takes `ensurepip` ten times as long."""
    import ensurepip

    bundled = Path(ensurepip.__file__).with_name("_bundled")
    for wheel in Path(sysconfig.get_config_var("WHEEL_PKG_DIR") or bundled).glob("pip-*.whl"):
        with zipfile.ZipFile(wheel) as archive:
            archive.extractall(sysconfig.get_path("purelib"))
        return
    subprocess.run([sys.executable, "-m", "ensurepip"], check=True)


def _has_uv() -> bool:
    try:
        return subprocess.run([UV, "--version"], capture_output=True).returncode == 0
    except OSError:
        return False


def _install_with_pip(pinned: Iterable[str], variables: Mapping[str, str]) -> bool:
    """Installs pinned requirements with pip, and returns whether that succeeded."""
    lock = PLACE / "pip.lock"
    lock.write_text("\n".join(pinned) + "\n")
    return _run_installer(
        [*PIP, "install", "--require-hashes", *UNAIDED, "-r", str(lock)], variables
    )


def _run_installer(command: list[str], variables: Mapping[str, str]) -> bool:
    """Runs a command of pip or uv, and returns whether it succeeded. If it fails after changing
    libraries, a marker file remains, so that setup.sh does not reuse the `.venv`."""
    libraries = Path(sysconfig.get_path("purelib"))
    was_unfinished, before = UNFINISHED.exists(), libraries.stat().st_mtime_ns
    UNFINISHED.touch()
    others = {name: value for name, value in os.environ.items() if not name.startswith("PIP_")}
    done = False
    try:
        done = subprocess.run(command, env={**others, **variables}).returncode == 0
    finally:
        if not was_unfinished and (done or libraries.stat().st_mtime_ns == before):
            UNFINISHED.unlink()
    return done


def _repeat_option(option: str, values: Iterable[str]) -> list[str]:
    return [word for value in values for word in (option, value)]


def _print_notice(text: str) -> None:
    print(f"setup: {text}", file=sys.stderr)


if __name__ == "__main__":
    sys.exit(fetch_python(*sys.argv[2:]) if sys.argv[1] == "--python" else main(sys.argv[1:]))
