"""Which files travel with a program."""

from __future__ import annotations

from pathlib import Path

import pytest

from testbed import experiment
from testbed.experiment.programs.program_files import choose_files_to_send


def chosen(folder: Path, word: str, files: dict[str, str]) -> tuple[set[Path], str]:
    for name, text in {"my.toml": f'start = ["sh", "{word}"]', **files}.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)
    return choose_files_to_send(folder / "my.toml")


@pytest.mark.parametrize(
    ("word", "files"),
    [
        ("{here}/a.py", {"a.py": "import b", "b.py": "open('c.json')", "c.json": ""}),
        ("{here}/a.py", {"a.py": "from p import b", "p/b.py": "", "p/__init__.py": ""}),
        ("{here}/src/a.js", {"src/a.js": "require('./b')", "src/b.js": ""}),
        ("{here}/größe 1.sh -c {here}/conf", {"größe 1.sh": ". lib.sh", "lib.sh": "", "conf": ""}),
        ("{here}/../a.py", {"../a.py": "import b", "../b.py": ""}),
        ("--data={here}/data", {"data/1": "", "data/more/2": ""}),
        ("java -cp {here} Node", {"Node.class": "\0Node$1\1", "Node$1.class": ""}),
    ],
)
def test_the_files_that_a_program_names_travel_with_it(tmp_path, word, files) -> None:
    folder = tmp_path.resolve() / "program"
    wanted = {(folder / name).resolve() for name in ("my.toml", *files)}
    assert chosen(folder, word, files) == (wanted, "")


def test_other_files_stay_and_are_named(tmp_path: Path) -> None:
    others = dict.fromkeys([".env", ".ssh/key", "secrets.txt", "plugin7.py", "results/a"], "")
    files = {"a.py": "import secrets; load('.env', f'plugin{n}')", **others}
    sent, notice = chosen(tmp_path, "{here}/a.py", files)
    assert {file.name for file in sent} == {"a.py", "my.toml"}
    assert notice.startswith("my.toml is sent without plugin7.py, .env, secrets.txt; ")
    sources = experiment.load("latency", protocols=[str(tmp_path / "my.toml")]).sources
    assert sources.reasons == {".env": "hidden"}


def test_a_plain_word_sends_a_program_but_no_data(tmp_path: Path) -> None:
    (tmp_path / "helper").touch(0o755)
    code = "run('./helper', body['key'])  # pass the token on"
    files = {"a.py": code, "b.txt": "", "key": "", "token": ""}
    sent, notice = chosen(tmp_path, "{here}/a.py", files)
    assert {file.name for file in sent} == {"a.py", "helper", "my.toml"}
    assert notice.startswith("my.toml is sent without key, token, b.txt; ")


def test_a_file_above_the_description_is_named_until_it_is_sent(tmp_path: Path) -> None:
    (tmp_path / "mine").mkdir()
    (shared := tmp_path / "util.js").touch()
    (tmp_path / "mine/node.js").write_text("require('../util')")
    description = tmp_path / "mine/node.toml"
    description.write_text('start = ["sh", "{here}/node.js"]\n')
    sent, notice = choose_files_to_send(description)
    assert shared not in sent and f"sent without {shared};" in notice
    description.write_text(description.read_text() + "# {here}/../util.js\n")
    sent, notice = choose_files_to_send(description)
    assert shared in sent and not notice


def test_private_files_and_virtual_environments_are_named_and_stay(tmp_path: Path) -> None:
    folder = tmp_path.resolve() / "mine"
    names = ["app/main.py", "app/.env", "app/tls.key", "app/closed/a.txt", "../elsewhere/b.txt"]
    files = dict.fromkeys([*names, ".conf", "venv/pyvenv.cfg", "venv/bin/python"], "")
    folder.mkdir()
    chosen(folder, "{here}/venv/bin/python {here}/app {here}/.conf", files)
    (folder / "app/tls.key").chmod(0o600)
    (folder / "app/closed").chmod(0o700)
    (folder / "app/link").symlink_to(tmp_path / "elsewhere")
    sent, notice = choose_files_to_send(folder / "my.toml")
    assert sent == {folder / "my.toml", folder / "app/main.py"}
    assert "app/.env (hidden)" in notice and "venv (a virtual environment)" in notice
    assert "chmod o+rX" in notice
    sources = experiment.load("latency", protocols=[str(folder / "my.toml")]).sources
    assert {*sources.contents} == {"my.toml", "app/main.py"}
    assert sources.environments == {str(folder / "venv")}
    assert sources.reasons == {
        **dict.fromkeys([".conf", "app/.env"], "hidden"),
        **dict.fromkeys(["app/tls.key", "app/closed/a.txt"], "others may not read it"),
        "app/link/b.txt": "outside your folder",
    }


@pytest.mark.parametrize("has_description", [False, True])
def test_a_shared_python_library_is_copied_unless_it_is_private(tmp_path, has_description) -> None:
    files = {
        "node/main.py": "sys.path += ['..', '../lib']; import common.wire, common.keys, util",
        "common/__init__.py": "",
        "common/wire.py": "from . import codec",
        "common/codec.py": "",
        "common/keys.py": "",
        "common/unused.py": "",
        "lib/util.py": "",
    }
    chosen(tmp_path, "{here}/node/main.py", files)
    (tmp_path / "node/main.py").chmod(0o755)
    (tmp_path / "common/keys.py").chmod(0o600)
    (tmp_path / "node/my.toml").write_text('start = ["python3", "{here}/main.py"]')
    program = (
        f"{tmp_path}/node/my.toml" if has_description else f"maelstrom:{tmp_path}/node/main.py"
    )
    sources = experiment.load("latency", protocols=[program]).sources
    copied = {*sources.contents} - {"node/my.toml"}
    assert copied == {*files} - {"common/keys.py", "common/unused.py"}
    assert sources.reasons == {"common/keys.py": "others may not read it"}


@pytest.mark.parametrize(("prefix", "is_sent"), [("", False), ("PYTHONPATH=$DIR/.. ", True)])
def test_a_module_above_is_sent_only_if_python_can_import_it(tmp_path, prefix, is_sent) -> None:
    folder = tmp_path.resolve() / "node"
    files = {"a.py": "import config", "../config.py": "TOKEN = 1"}
    sent, _ = chosen(folder, prefix + "python3 {here}/a.py", files)
    assert (folder.parent / "config.py" in sent) == is_sent


def test_a_result_names_a_module_above_the_program_as_needed(tmp_path: Path) -> None:
    folder = tmp_path.resolve() / "mine"
    chosen(folder, "{here}/node.js", {"node.js": "require('../util')", "../util.js": ""})
    sources = experiment.load("latency", protocols=[str(folder / "my.toml")]).sources
    assert sources.reasons == {str(folder.parent / "util.js"): "outside your folder"}
