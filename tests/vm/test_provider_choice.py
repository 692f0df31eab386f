"""The provider that the real Vagrant and vagrant-libvirt choose. No machine is started.

VirtualBox and Docker are stand-ins. libvirt is its library's own test driver, or a socket that does
not exist.
"""

import os
import shutil
import subprocess

import pytest

from testbed.emulator import lab
from tests import packages
from tests.vm.emulated import ROOT

pytestmark = pytest.mark.vm

VIRTUALBOX = "echo 7.0.20r163906"
NO_MODULE = f"echo WARNING: The vboxdrv kernel module is not loaded.; {VIRTUALBOX}"
LIBVIRT = "test:///default"
TEST_DRIVER = 'Vagrant.configure("2") { |c| c.vm.provider(:libvirt) { |v| v.driver = "test" } }'
FIND_MACHINE = """
require "vagrant"
command = Vagrant.plugin("2", :command).new([], Vagrant::Environment.new)
begin
  command.send(:with_target_vms, [], provider: ARGV[1]) { |machine| puts machine.provider_name }
rescue Vagrant::Errors::VagrantError => error
  puts error.message
end
"""


@pytest.fixture
def choose(tmp_path):
    packages.need("vagrant", "vagrant")
    if subprocess.run(["ruby", "-e", 'gem "vagrant-libvirt"'], capture_output=True).returncode:
        packages.need("install-the-package", "vagrant-libvirt")
    shutil.copytree(ROOT / "vagrant", tmp_path / "vagrant")
    shutil.copy(ROOT / "Vagrantfile", tmp_path)
    (tmp_path / ".vagrant.d").mkdir()

    def run(*arguments, virtualbox=VIRTUALBOX, docker="exit 0", own="", verb="up", **variables):
        for name, script in ("VBoxManage", virtualbox), ("docker", docker):
            (tmp_path / name).write_text(f"#!/bin/sh\n{script}\n")
            (tmp_path / name).chmod(0o755)
        (tmp_path / ".vagrant.d" / "Vagrantfile").write_text(own)
        environment = {
            "HOME": str(tmp_path),
            "PATH": f"{tmp_path}:{os.environ['PATH']}",
            "VAGRANT_CHECKPOINT_DISABLE": "1",
            "LIBVIRT_DEFAULT_URI": f"qemu:///system?socket={tmp_path}/missing",
            **variables,
        }
        command = ["ruby", "-e", FIND_MACHINE, verb, *arguments]
        options = {"cwd": tmp_path, "env": environment, "text": True, "stderr": subprocess.STDOUT}
        return lab.call(lambda: subprocess.check_output(command, **options)).strip()

    return run


@pytest.mark.parametrize(
    ("machine", "provider"),
    [
        ({"LIBVIRT_DEFAULT_URI": LIBVIRT, "own": TEST_DRIVER}, "libvirt"),
        ({"LIBVIRT_DEFAULT_URI": LIBVIRT}, "virtualbox"),  # it connects, but has no KVM
        ({}, "virtualbox"),
        ({"virtualbox": NO_MODULE}, "docker"),
        ({"virtualbox": NO_MODULE, "docker": "exit 1", "verb": "validate"}, "libvirt"),
        ({"VAGRANT_DEFAULT_PROVIDER": "libvirt"}, "libvirt"),
        ({"VAGRANT_DEFAULT_PROVIDER": "docker"}, "docker"),
    ],
)
def test_the_default_is_the_first_provider_that_can_start(choose, machine, provider):
    assert choose(**machine) == provider


def test_the_provider_option_has_precedence(choose):
    assert choose("libvirt") == "libvirt"


def test_an_existing_machine_keeps_its_provider(choose, tmp_path):
    machine = tmp_path / ".vagrant" / "machines" / "default" / "libvirt"
    machine.mkdir(parents=True)
    (machine / "id").write_text("1234")
    output = choose()
    assert "virtualbox" not in output
    assert "libvirt" in output.lower()


def test_without_a_provider_the_error_says_what_to_install(choose):
    output = choose(virtualbox=NO_MODULE, docker="exit 1")
    assert output.startswith("No provider can start a machine. libvirt at qemu:///system")
    assert "libvirt-daemon-system" in output and "--provider" in output
    assert "apt-get install vagrant-libvirt" in output
    assert "vagrant plugin install vagrant-libvirt" in output
