"""Which texts have a credential. All are made up."""

from pathlib import Path

import pytest

from testbed.experiment.files.private_files import hide_passwords, is_secret

HARMLESS = {
    "phases.py": 'FIRST_PASS = "push"\nBYPASS = "pull"\nFORWARD_PASS = "flood"',
    "cache.json": '{"cache_key": "push_n64_seed1", "max_tokens": 4096, "token_ring": "a-b-c"}',
    "run.sh": "export DB_PASSWORD=$1\nexport PASSWORD_FILE=db.txt\nexport TOKEN_HOLDER=h12",
    "maps.py": 'URL = f"https://maps.invalid/v1?key={KEY}&sort_key=name&page_token=2"',
    "policy.yaml": "password_min_chars: 12\nsecret_sharing: shamir\npublic_key: 0123456789abcdef00",
    "blank.json": '{"pw": "<yours>", "pass": "****", "secret": "$SECRET", "password": null}',
    "template.py": """DSN = "db=a password=%s", "password='"+word+"'", {"pw": "%(pw)s"}""",
}
HARMFUL = {
    "mail.js": 'const smtpPassProd = "made-up";',
    "options.py": 'parser.add_argument("--db-password", default="made-up")',
    "site.xml": "<server><password>made-up</password></server>",
    "broker.py": 'PUB_SUB_PASSWORD = "made-up"',
    "header.py": 'request.add_header("X-Token", "a1b2c3d4e5f6a7b8c9d0e1")',
}


@pytest.mark.parametrize("name", HARMLESS | HARMFUL)
def test_the_words_of_a_name_and_its_value_decide(name: str, tmp_path: Path) -> None:
    (tmp_path / name).write_text((HARMLESS | HARMFUL)[name])
    assert is_secret(tmp_path / name) == (name in HARMFUL)


@pytest.mark.parametrize("value", ["$3cr3t", "no-one-knows", "*made-up", "<3up", "%sup", "+up"])
def test_a_password_may_begin_like_a_placeholder(value: str, tmp_path: Path) -> None:
    (tmp_path / "db.py").write_text(f'PASSWORD = "{value}"')
    assert is_secret(tmp_path / "db.py")


def test_all_of_a_password_in_a_query_is_hidden() -> None:
    assert hide_passwords("'db://a.invalid?pw=made!up*&n=3'") == "'db://a.invalid?pw=***&n=3'"
