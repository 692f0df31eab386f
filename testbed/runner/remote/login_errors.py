"""Explains why an SSH login failed, and how to fix it. The patterns are messages of OpenSSH's
ssh."""

import re
import shlex

from testbed.runner.remote.machines import Machine

REVOKED = "its host key is @revoked; ask its administrator for the new one"

UNKNOWN_KEY = re.compile(r"No \S+ host key is known for (\S+)")

_NO_CONNECTION = re.compile(r"connect to host (\S+ port \d+): (.*)")
_DENIED = re.compile(r"(\S+)@(\S+): Permission denied \((.*)\)")
_BAD_KEY = re.compile(r"^(?:Load key|sign_and_send_pubkey).*", re.MULTILINE)


def explain_ssh_error(machine: Machine, said: str) -> str:
    """Returns the cause and remedy of a failed login, from the text that ssh has printed (`said`).
    It names the host, which may be a jump host."""
    port = f"-p {machine.port} " if machine.port else ""
    user = f"{machine.user}@" if machine.user else ""
    ssh = "vagrant ssh" if machine.vagrant else f"ssh {port}{shlex.quote(user + machine.host)}"
    if "REVOKED HOST KEY" in said or "revoked by file" in said:
        return REVOKED
    if match := re.search(r"[Hh]ost key for (\S+) has changed", said):
        shown = re.search(r"(SHA256|MD5):[\w+/:]+", said)
        return describe_changed_key(match[1], shown[0] if shown else "another")
    if match := UNKNOWN_KEY.search(said):
        return f"{match[1]} presented an unknown host key; verify and accept it with: {ssh}"
    if match := re.search(r"Could not resolve hostname (\S+):", said):
        return describe_unknown_host(machine, match[1])
    if match := _NO_CONNECTION.search(said):
        return describe_unreachable(match[1], match[2])
    if match := _DENIED.search(said):
        if "publickey" not in match[3]:
            remedy = "log in once with a ControlMaster in ~/.ssh/config"
            return f"{match[2]} requires more than a key to log in ({match[3]}); {remedy}"
        if not (bad := _BAD_KEY.search(said)):
            return describe_refused_keys(match[2], match[1])
        said = bad[0]
    lines = "; ".join(line.strip(" .") for line in said.splitlines()[-3:])
    return f"ssh cannot log in ({lines}); check that this command works: {ssh}"


def describe_changed_key(name: str, fingerprint: str) -> str:
    return (
        f"the host key of {name} has changed to {fingerprint}; if the machine was reinstalled, "
        f"remove the old key: ssh-keygen -R {shlex.quote(name)}"
    )


def describe_unknown_host(machine: Machine, host: str) -> str:
    return (
        f"unknown host {host}; correct the address with: testbed remote add {machine.name} "
        "USER@HOST"
    )


def describe_unreachable(where: str, reason: str) -> str:
    return f"{where} cannot be reached ({reason}); is it up and running sshd?"


def describe_refused_keys(where: str, user: str) -> str:
    return (
        f"{where} accepts none of your keys for {user}; copy one there (ssh-copy-id), or "
        "unlock yours (ssh-add)"
    )
