"""Keys and credentials are not copied, even if everyone may read them. All are made up."""

import json

import pytest

from testbed import experiment
from testbed.runner.remote import job_archive
from testbed.runner.remote.errors import RemoteError

PEM = f"-----BEGIN OPENSSH PRIVATE KEY-----\n{'A' * 64}\n"
SECRETS = {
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
}
ORDINARY = {
    "token_ring.csv": "1,2",
    "secret_sharing.txt": "3 of 5",
    "keys.txt": "a b c",
    "parser.txt": 'HEADER = "-----BEGIN PRIVATE KEY-----"',
    "node.yaml": "num_tokens: 16\n# password: example\npassword: null\n",
    "ring.json": '{"token": 3, "next_token": "a", "password": "", "api_key": "${KEY}"}',
}


@pytest.mark.parametrize("name", [*SECRETS, *ORDINARY])
def test_only_the_hash_of_a_secret_that_a_protocol_opens_is_kept(tmp_path, monkeypatch, name):
    monkeypatch.chdir(tmp_path)
    file = tmp_path / name
    file.parent.mkdir(0o755, exist_ok=True)
    file.write_text((SECRETS | ORDINARY)[name])
    file.chmod(0o644)
    (tmp_path / "mine.py").write_text(
        f"from agents.protocols import push\nopen({name!r}).close()\nclass Mine(push.Push): pass\n"
    )
    sources = experiment.load("latency", protocols=["./mine.py"], settings=["nodes=8"]).sources
    assert name in sources.digests()
    assert (name in sources.contents) == (name in ORDINARY)
    assert sources.reasons.get(name) == ("a key or credentials" if name in SECRETS else None)
    if name in SECRETS:
        with pytest.raises(RemoteError, match=r"not sent .* keep it outside your folder"):
            job_archive._choose_protocol_files(tmp_path / "mine.py", sources, set())
