"""The installation of libraries into a `.venv`: by uv and by pip, from an index on the disk."""

from __future__ import annotations

import hashlib
import os
import shutil
import subprocess
import sys
import sysconfig
import zipfile
from collections.abc import Mapping
from pathlib import Path

import pytest

from testbed.install import libraries

pytestmark = pytest.mark.long

PROJECT = '[build-system]\nrequires = ["setuptools"]\n[project]\nname = "clone"\nversion = "1"\n'


class Environment:
    """A clone with a `.venv`, a lock file with one library, and a folder that pip gets it from."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder / "clone"
        self.wheels = folder / "wheels"
        self.wheels.mkdir()
        place = self.folder / ".venv"
        subprocess.run([sys.executable, "-m", "venv", "--without-pip", place], check=True)
        # pip and setuptools are those of the tests.
        version = f"python{sys.version_info.major}.{sys.version_info.minor}"
        self.libraries = place / "lib" / version / "site-packages"
        (self.libraries / "tests.pth").write_text(sysconfig.get_path("purelib") + "\n")
        (self.folder / "pyproject.toml").write_text(PROJECT)
        self.lock("tiny", self.wheel("tiny"))

    def wheel(self, name: str) -> str:
        """Makes version 1 of a library, and returns its hash."""
        path = self.wheels / f"{name}-1-py3-none-any.whl"
        about = f"{name}-1.dist-info"
        with zipfile.ZipFile(path, "w") as archive:
            archive.writestr(f"{name}.py", "")
            described = f"Metadata-Version: 2.1\nName: {name}\nVersion: 1\n"
            archive.writestr(f"{about}/METADATA", described)
            archive.writestr(f"{about}/WHEEL", "Wheel-Version: 1.0\nTag: py3-none-any\n")
            archive.writestr(f"{about}/RECORD", f"{name}.py,,\n{about}/RECORD,,\n")
        return hashlib.sha256(path.read_bytes()).hexdigest()

    def lock(self, name: str, digest: str) -> None:
        uv = f"uv==0.0.1 \\\n    --hash=sha256:{'0' * 64}\n"
        text = f"{name}==1 \\\n    --hash=sha256:{digest}\n"
        (self.folder / "some.lock").write_text(text if self.has_uv() else text + uv)

    def has_uv(self) -> bool:
        return (self.folder / ".venv" / "bin" / "uv").exists()

    def add_uv(self) -> None:
        found = shutil.which("uv", path=sysconfig.get_path("scripts"))
        assert found, "sh setup.sh --all installs uv"
        (self.folder / ".venv" / "bin" / "uv").symlink_to(found)
        self.lock("tiny", hashlib.sha256(next(self.wheels.iterdir()).read_bytes()).hexdigest())

    def install(self, **settings: str) -> subprocess.CompletedProcess[str]:
        unwanted = ("PIP_", "PYTHONDONTWRITEBYTECODE")  # without bytecode, pip starts slowly
        ours = {name: value for name, value in os.environ.items() if not name.startswith(unwanted)}
        settings = {"PIP_CONFIG_FILE": os.devnull, "PIP_NO_INDEX": "1", **settings}
        return subprocess.run(
            [self.folder / ".venv" / "bin" / "python", libraries.__file__, "some.lock"],
            env={**ours, **settings},
            cwd=self.folder,
            capture_output=True,
            text=True,
        )

    def holds(self, library: str) -> bool:
        return (self.libraries / f"{library}.py").exists()

    def is_unfinished(self) -> bool:
        return (self.folder / ".venv" / ".unfinished").exists()


@pytest.fixture
def environment(tmp_path: Path) -> Environment:
    return Environment(tmp_path)


def test_uv_installs_from_where_pip_is_configured_to(environment: Environment) -> None:
    environment.add_uv()
    file = environment.folder / "pip.conf"
    file.write_text(f"[global]\nno-index = true\n[install]\nfind-links = {environment.wheels}\n")
    done = environment.install(PIP_CONFIG_FILE=str(file))
    assert done.returncode == 0, done.stderr
    assert environment.holds("tiny")
    assert "+ tiny==1" in done.stderr
    assert not environment.is_unfinished()


@pytest.mark.thorough
def test_pip_installs_where_uv_cannot_be_had(environment: Environment) -> None:
    done = environment.install(PIP_FIND_LINKS=str(environment.wheels))
    assert done.returncode == 0, done.stderr
    assert environment.holds("tiny")
    assert "uv does not run here; using pip" in done.stderr


@pytest.mark.thorough
@pytest.mark.parametrize("with_uv", [True, False])
def test_settings_that_would_install_elsewhere_are_left_out_and_named(
    environment: Environment, with_uv: bool
) -> None:
    """`user` and `quiet` also change what `pip config list` prints."""
    if with_uv:
        environment.add_uv()
    file, elsewhere = environment.folder / "pip.conf", environment.folder / "elsewhere"
    file.write_text(
        f"[global]\nquiet = 1\ntimeout = 7.5\nfind-links = {environment.wheels}\n"
        f"[install]\ntarget = {elsewhere}\ndry-run = true\nrequire-hashes = true\n"
    )
    done = environment.install(PIP_CONFIG_FILE=str(file), PIP_USER="1", PIP_FIND_LINKS="")
    assert done.returncode == 0, done.stderr
    assert environment.holds("tiny")
    assert not elsewhere.exists()
    assert "ignored for .venv: dry-run, require-hashes, target, user\n" in done.stderr
    assert "uv failed" not in done.stderr, done.stderr


def test_a_library_with_another_hash_is_refused_and_changes_nothing(
    environment: Environment,
) -> None:
    environment.add_uv()
    environment.lock("tiny", "0" * 64)
    assert environment.install(PIP_FIND_LINKS=str(environment.wheels)).returncode == 1
    assert not environment.holds("tiny")
    assert not environment.is_unfinished()


def test_a_constraint_of_the_user_counts(environment: Environment) -> None:
    environment.add_uv()
    limit = environment.folder / "limit.txt"
    limit.write_text("tiny<1\n")
    settings = {"PIP_FIND_LINKS": str(environment.wheels), "PIP_CONSTRAINT": str(limit)}
    assert environment.install(**settings).returncode == 1
    assert not environment.holds("tiny")


@pytest.mark.parametrize(
    "settings, options, variables",
    [
        ({"index-url": "https://a/index"}, ["--index-url", "https://a/index"], {}),
        (
            {"extra-index-url": "\nhttps://a/index\nhttps://b/index"},
            ["--extra-index-url", "https://a/index", "--extra-index-url", "https://b/index"],
            {},
        ),
        ({"trusted-host": "a"}, ["--allow-insecure-host", "a"], {}),
        ({"find-links": "~/wheels ~/none"}, ["--find-links", "/me/wheels"], {}),
        ({"no-cache-dir": "true"}, ["--no-cache"], {}),
        ({"cert": "/a.pem"}, [], {"SSL_CERT_FILE": "/a.pem"}),
        ({"proxy": "http://p:1"}, [], {"ALL_PROXY": "http://p:1"}),
        ({"no-index": "Yes"}, ["--no-index"], {}),
        ({"no-index": "false"}, [], {}),
        ({"no-cache-dir": "false", "cache-dir": "/big"}, ["--no-cache"], {}),
        ({"cache-dir": "~/big"}, ["--cache-dir", "/me/big/uv"], {}),
        ({"keyring-provider": "subprocess"}, ["--keyring-provider", "subprocess"], {}),
        ({"keyring-provider": "auto"}, [], {}),
        ({"cert": "~/a.pem"}, [], {"SSL_CERT_FILE": "/me/a.pem"}),
        ({"timeout": "7.5"}, [], {"UV_HTTP_TIMEOUT": "8"}),
        ({"retries": "9"}, [], {"UV_HTTP_RETRIES": "9"}),
        ({"quiet": "1"}, [], {}),
    ],
)
def test_settings_of_pip_in_the_words_of_uv(
    settings: Mapping[str, str],
    options: list[str],
    variables: Mapping[str, str],
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setenv("HOME", "/me")
    monkeypatch.setattr(os.path, "exists", "/me/wheels".__eq__)
    monkeypatch.delenv("REQUESTS_CA_BUNDLE", raising=False)
    monkeypatch.delenv("CURL_CA_BUNDLE", raising=False)
    always, _ = libraries.for_uv({})
    found, environment = libraries.for_uv(settings)
    assert (found[len(always) :], environment) == (options, variables)


def test_certificates_of_requests_count_for_uv_too(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("REQUESTS_CA_BUNDLE", "/company.pem")
    assert libraries.for_uv({})[1] == {"SSL_CERT_FILE": "/company.pem"}
    assert libraries.for_uv({"cert": "/a.pem"})[1] == {"SSL_CERT_FILE": "/a.pem"}
