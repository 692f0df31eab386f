"""Finds passwords, keys and tokens in a text.

Code, settings files and the queries of URLs share one rule, on the words of a name: `SMTP_PASS`,
`smtpPass` and `smtp-pass-2` all name a password. Some credentials also have a form that reveals
them under any name.
"""

import re

_KNOWN_FORM = re.compile(
    r"""
    -----BEGIN[ ][A-Z ]*PRIVATE[ ]KEY[A-Z ]*-----(\s|\\[rn])+([\w+/]{20}|[\w-]+:[ ])
    | \b(xox[abpr]- | gh[opsu]_ | github_pat_ | glpat- | sk-(proj|ant)- | sk_live_)[\w-]{20}
    | \b(sk-|hf_)[A-Za-z0-9]{30} | \bAKIA[A-Z0-9]{16}\b
    | \bBearer[ ](?=[\w.+/-]*\d)[\w.+/-]{20}
    | (hooks\.slack\.com/services | discord\.com/api/webhooks)/[\w/-]{20}
    """,
    re.VERBOSE | re.ASCII,
)
"""A key in PEM (RFC 7468), also inside a JSON string; tokens with the prefix of Slack, GitHub,
GitLab, OpenAI, Anthropic, Stripe, Hugging Face or AWS; those in an HTTP header; and webhooks."""

_URL_PASSWORD = re.compile(r"""://[\w.%+@-]*:(?P<value>[^\s/@"'{]+)@""")
"""As in RFC 3986."""
_URL_PARAMETER = re.compile(
    r"(?:[?&;]|=[\w.-]{1,80}[ ](?=password=))(?P<name>[\w.-]{1,80})="
    r"""(?=(?P<value>[\w%.~/+=-][^\s?&;"']*))"""
)
"""Of a query, or of a database's connection string."""
_URL = re.compile(r"""://[^\s"']+""")

_ASSIGNMENT = re.compile(
    r"""
    (?<![\w.-]) (?P<export>export[ ]+)? (?P<name>[\w.-]{1,80}+)
    (?= ["']?\]?[ \t]* (:[\w |\[\]]{1,40}= | :?= | :) [ \t]*  # also an item, or with a type
        ( [bru]?["'] (\+(?=\w+["']))?  # "+word" is a value, but "a="+word joins strings
          (?P<text>[^\s"'),][^"'\n]{0,200})
        | \+?(?P<bare>[\w!@^+][^\s,;]{0,200}) )
    )
    """,
    re.VERBOSE,
)
_DEFAULT = re.compile(
    r"""(?:get|getenv|setdefault)\(["'](?P<name>[\w.-]{1,80})["'],\s*b?["'](?P<text>[^"'\n]+)"""
)
_TOKEN_PAIR = re.compile(
    r"""["'](?P<name>[\w.-]{0,80}(?i:token))["'],\s*b?["'](?P<text>[^"'\n]{20,200})"""
)
"""Such as an HTTP header. A shorter text may be the next name in a list."""
_OPTION = re.compile(
    r"""["']--(?P<name>[\w-]{1,80})["'][^()]{0,200}?\bdefault=["'](?P<text>[^"'\n]+)"""
)
_ELEMENT = re.compile(r"<(?P<name>[\w.-]{1,80})>(?P<text>[^<\s]+)</")
_COMMENT = re.compile(r"(^|\s)#.*")

_WORD = re.compile(r"[A-Z]+(?![a-z])|[A-Z]?[a-z]+")
_STAGE = re.compile(r"( (prod|production|dev|test|staging|live|old|new|backup|default))+$")
"""Like a number, these words only tell several credentials of one kind apart."""
_PASSWORD = re.compile(
    r"pass ?(wo?r?d|phrase)\b|secret$|\b(pass|pw|pwd)$"
    r"|(api|auth|access|refresh|secret|private) ?(key|token)\b"
)
"""Under such a name, any text is a credential."""
_MAY_BE_KEY = re.compile(r"(token|secret)\b|\b(key|auth|credentials?|sig|signature)\b")
"""Protocols have tokens and keys too, so under such a name the text must look generated."""
_ABOUT_CREDENTIAL = re.compile(
    r"\b(file|path|dir|url|env|var|name|field|header|prompt|label|type|method|length|len|size"
    r"|policy|pattern|regex|required|enabled|authentication|timeout|ttl|count|hint|error)$"
    r"|\b(public|pub) key\b"
    r"|\b(first|second|next|last|single|multi|one|two|per|low|high|band|(for|back)ward) pass$"
)
"""These name a property of a credential, a public key, or another kind of pass."""
_PLACEHOLDER = re.compile(
    r"(\{|\$[{(]|%\().*"
    r"|(\$([A-Z_][A-Z_\d]*|\d)|<.*>|\*+|%s|\+\w+|(?i:null|none|true|false|yes|no))\W*"
)
"""A template, a variable, or a word for no value. A password may begin like most of them."""
_PHRASE = re.compile(r"[a-z]+(_[a-z]+)+|[^a-z]*|.*\s.*", re.IGNORECASE)
"""An identifier, a number or a sentence."""
_GENERATED = re.compile(
    r"(?=[a-z+/]{0,64}\d)(?=[\d+/]{0,64}[a-z])[a-z\d+]{16}|[\da-f]{8}(-[\da-f]{4}){3}",
    re.IGNORECASE,
)
"""A long run of letters and digits, or a UUID."""
_TOKEN_LENGTH = 20
"""Issued tokens are at least this long, and those of a ring are shorter."""


def has_credential(text: str, *, needs_quotes: bool) -> bool:
    """Returns whether a text seems to contain a credential. With `needs_quotes`, a value without
    quotes is a variable, as in code, except after the shell's `export`."""
    if _KNOWN_FORM.search(text) or find_url_credentials(text):
        return True
    text = _COMMENT.sub("", text)
    for match in _ASSIGNMENT.finditer(text):
        value = match["text"]
        if match["export"] or not needs_quotes:
            value = value or match["bare"]
        if value and _is_credential(match["name"], value):
            return True
    for pattern in (_DEFAULT, _TOKEN_PAIR, _OPTION, _ELEMENT, _URL_PARAMETER):
        if any(_is_credential(*pair) for pair in pattern.findall(text)):
            return True
    return False


def find_url_credentials(text: str) -> list[tuple[int, int]]:
    """Returns the start and end of each password or key in the URLs of a text."""
    found = []
    for match in _URL_PASSWORD.finditer(text):
        if not re.match(r"[$*<]|%[s(]", match["value"]):
            found.append(match.span("value"))
    for url in _URL.finditer(text):
        for match in _URL_PARAMETER.finditer(text, *url.span()):
            if _is_credential(match["name"], match["value"]):
                found.append(match.span("value"))
    return found


def quote_url_credential(text: str) -> str:
    """Returns the part of a URL that precedes its password or key, followed by asterisks; "" if the
    text has no such URL."""
    if not (found := find_url_credentials(text)):
        return ""
    start, end = min(found)
    return f"{text[text.rindex('://', 0, start) : start]}***{'@' * text.startswith('@', end)}"


def _is_credential(name: str, value: str) -> bool:
    words = _STAGE.sub("", " ".join(_WORD.findall(name)).lower())
    if _ABOUT_CREDENTIAL.search(words) or _PLACEHOLDER.fullmatch(value):
        return False
    if words == "pass" and re.fullmatch(r"(?i)pass(ed)?|ok|\d{1,3}", value):  # of a test or a loop
        return False
    if password := _PASSWORD.search(words):
        return password.end() == len(words) or not value.isdecimal()  # `password_min_chars = 12`
    if words.endswith("token") and len(value) >= _TOKEN_LENGTH:
        return not _PHRASE.fullmatch(value)
    return bool(_MAY_BE_KEY.search(words) and _GENERATED.search(value))
