"""Keys and credentials are not copied, even if everyone may read them. All are made up."""

import hashlib
import json
import os
import sys
from pathlib import Path

import pytest

import testbed
from testbed import experiment
from testbed.errors import UsageError
from testbed.records import provenance
from testbed.runner.remote import job_archive
from testbed.runner.remote.errors import RemoteError

pytestmark = pytest.mark.long

PEM = f"-----BEGIN OPENSSH PRIVATE KEY-----\n{'A' * 64}\n"
URL = "postgres://ann:made-up@db.invalid/runs"
SECRETS = {
    "peers.csv": f"1,{URL}",
    "start.sh": 'PASSWORD="made up"',
    "typed.py": 'password: str | None = "made up"',
    "sets.py": 'os.environ["DB_PASSWORD"] = "made up"',
    "gets.py": 'os.environ.get("DB_PASSWORD", "made up")',
    "dsn.py": 'connect("host=db.invalid password=made-up")',
    "notify.py": 'SLACK_TOKEN = "made-up-0123456789abcdef"',
    "bot.py": 'Bot(token=os.getenv("BOT_TOKEN", "12345678:made-up-made-up"))',
    "header.py": f'HEADERS = {{"Authorization": "Bearer {"madeup0" * 3}"}}',
    "hook.py": f'URL = "https://hooks.slack.com/services/{"MADE/UP/" * 3}"',
    "env.sh": f"export HUB=ghp_{'madeup' * 6}",
    "slack_token.txt": "made up",
    "credentials.json": "{}",
    "db_password.txt": "made up",
    "secrets/peers.txt": "made up",
    "tls.key": "made up",
    "id_ed25519": PEM,
    "account.json": json.dumps({"key": PEM}),
    "service.yaml": "user: ann\napi_key: made-up\n",
    "site.toml": 'secret_key = "made up"',
    "login.json": '{"channel": "#gossip", "password": "!made up"}',
    "bot.json": json.dumps({"token": "made-up-" * 4}),
    "DB.INI": "passwd = made up",
    "settings.txt": "api_key = made-up",
    "mailer.py": 'SMTP_PASS = "made-up"',
    "digits.json": '{"token": "0123456789abcdef0123456789abcdef"}',
    "second.py": 'API_KEY_2 = "made-up"',
    "setup.fish": "export DB_PASSWORD=made-up",
    "feed.py": 'URL = "https://maps.invalid/v1?size=3&api_key=made-up"',
}
ORDINARY = {
    "links.csv": "http://db.invalid:80/a@b, ssh://ann@db.invalid, amqp://ann:${PW}@db.invalid",
    "shares.js": 'secret = combine(shares); password = ask("Password: ")',
    "login.py": 'FIELDS = ["password", "user"]; log_in(user=u, password=os.getenv("PASSWORD", ""))',
    "typed_share.py": 'def split(secret: bytes, mode="fast"): f"host=db password={password}"',
    "ring.py": 'TOKEN = "waiting_for_the_token_holder"; first_token = "-9223372036854775808"',
    "chat.py": 'TOKEN = os.environ["SLACK_TOKEN"]; HEADER = f"Bearer {TOKEN}"',
    "token_ring.csv": "1,2",
    "secret_sharing.txt": "3 of 5",
    "keys.txt": "a b c",
    "parser.txt": 'HEADER = "-----BEGIN PRIVATE KEY-----"',
    "node.yaml": "num_tokens: 16\n# password: example\npassword: null\n",
    "ring.json": '{"token": 3, "next_token": "a", "password": "", "api_key": "${KEY}"}',
}


@pytest.mark.parametrize("name", [*SECRETS, *ORDINARY])
def test_only_the_name_of_a_secret_that_a_protocol_opens_is_kept(tmp_path, monkeypatch, name):
    monkeypatch.chdir(tmp_path)
    file = tmp_path / name
    file.parent.mkdir(0o755, exist_ok=True)
    file.write_text((SECRETS | ORDINARY)[name])
    file.chmod(0o644)
    (tmp_path / "mine.py").write_text(
        f"from agents.protocols import push\nopen({name!r}).close()\nclass Mine(push.Push): pass\n"
    )
    sources = experiment.load("latency", protocols=["./mine.py"], settings=["nodes=8"]).sources
    is_hashed = sources.digests()[name] == hashlib.sha256(file.read_bytes()).hexdigest()
    assert is_hashed == (name in ORDINARY)
    assert (name in sources.contents) == (name in ORDINARY)
    assert sources.reasons.get(name) == ("a key or credentials" if name in SECRETS else None)
    if name in SECRETS and file.suffix != ".py":  # a module gets a warning
        with pytest.raises(RemoteError, match=r"not sent .* keep it outside your folder"):
            job_archive._choose_protocol_files(tmp_path / "mine.py", sources, set())


@pytest.fixture
def study(tmp_path, monkeypatch):
    """A protocol with a key in a module, and a password in a file that only its owner may read."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.setattr("testbed.experiment.files.user_modules._first_read", {})
    Path("site_values.py").write_text('API_KEY = "made-up"')
    Path("pin").write_text("made-up")
    Path("pin").chmod(0o600)
    Path("mine.py").write_text(
        "import site_values\nfrom agents.protocols import push\nopen('pin').close()\n"
        "class Mine(push.Push): pass\n"
    )
    yield
    sys.modules.pop("site_values", None)


def test_a_result_has_no_secret_and_no_hash_of_one_but_an_edit_is_noticed(study, monkeypatch):
    monkeypatch.setattr(sys, "argv", ["study.py", URL])
    options = {"protocols": "./mine.py", "nodes": 4, "plots": False, "progress": False}
    result = testbed.simulate("latency", repeats=1, **options)
    stored = b"".join(file.read_bytes() for file in result.run_dir.rglob("*") if file.is_file())
    assert b"made-up" not in stored
    for name in ("site_values.py", "pin"):
        assert hashlib.sha256(Path(name).read_bytes()).hexdigest().encode() not in stored
    testbed.simulate("latency", repeats=2, extend="latest", **options)
    Path("pin").write_text("another")
    with pytest.raises(UsageError, match="pin"):
        testbed.simulate("latency", repeats=3, extend="latest", **options)


def test_the_hash_of_the_code_cannot_confirm_a_key(study):
    hashes = []
    for key, modified_s in (("one", 1), ("two", 1), ("two", 2)):
        Path("site_values.py").write_text(f'API_KEY = "{key}"')
        os.utime("site_values.py", (modified_s, modified_s))
        hashes.append(provenance.code_hash(["site_values.py"]))
    assert hashes[0] == hashes[1] != hashes[2]


def test_a_password_in_a_recorded_command_is_hidden(monkeypatch):
    monkeypatch.setattr(sys, "argv", ["study.py", URL])
    assert "ann:***@db" in provenance.describe_environment()["command"]


@pytest.mark.parametrize(("code", "settings"), [(f"DB = {URL!r}", []), ("", [f"db={URL}"])])
def test_a_password_in_an_input_that_is_always_stored_is_rejected(study, code, settings):
    Path("mine.py").write_text(Path("mine.py").read_text() + code)
    with pytest.raises(UsageError, match=r"^(mine.py|db): the URL ://ann:\*\*\*@ has a password"):
        experiment.load("latency", protocols=["./mine.py"], settings=["nodes=4", *settings])


def test_a_key_in_a_url_is_hidden_in_a_command_and_rejected_in_a_setting(study, monkeypatch):
    url = "https://maps.invalid/v1?api_key=made-up&size=3"
    monkeypatch.setattr(sys, "argv", ["study.py", url])
    assert "?api_key=***&size=3" in provenance.describe_environment()["command"]
    with pytest.raises(UsageError, match=r"api_key=\*\*\* has a password or key"):
        experiment.load("latency", protocols=["./mine.py"], settings=["nodes=4", f"db={url}"])
