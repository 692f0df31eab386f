"""A host's program inherits no descriptor of the driver."""

import fcntl
import os
import resource
import signal

import pytest

from testbed.emulator.kernel import namespaces
from testbed.emulator.programs import host_sandbox

pytestmark = [pytest.mark.network, pytest.mark.in_lab]

ONLY_ITS_OWN = ["0", "1", "2", "3"]  # the last is the directory that ls reads


@pytest.fixture
def host(tmp_path):
    (tmp_path / "h1").mkdir()
    for name in ("hosts", "resolv.conf"):
        (tmp_path / name).touch()
    return host_sandbox.HostSandbox("h1", folder=tmp_path / "h1", control=tmp_path)


def list_descriptors(host):
    with namespaces.in_netns(namespaces.new_netns()):
        program = host_sandbox.start(host, ["ls", "/proc/self/fd"], os.environ, signal.SIGTERM)
    with open(program.stdout) as output:
        return output.read().split()


def test_a_descriptor_above_the_limit_is_closed(host):
    fcntl.fcntl(os.pipe()[1], fcntl.F_DUPFD, 700)
    resource.setrlimit(resource.RLIMIT_NOFILE, (500, 500))
    assert list_descriptors(host) == ONLY_ITS_OWN


def test_the_range_of_closed_descriptors_is_independent_of_the_limit(host, monkeypatch):
    close_range = os.closerange

    def print_and_close(first, end):
        os.write(1, f"{end}\n".encode())
        close_range(first, end)

    monkeypatch.setattr(os, "closerange", print_and_close)
    ends = set()
    for limit in (1000, 500):
        resource.setrlimit(resource.RLIMIT_NOFILE, (limit, limit))
        end, *inherited = list_descriptors(host)
        assert inherited == ONLY_ITS_OWN
        ends.add(end)
    assert len(ends) == 1
