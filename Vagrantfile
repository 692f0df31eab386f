# -*- mode: ruby -*-
# A Debian machine, set up like any other by setup.sh. docs/guides/machines.md describes each step.
#
#   vagrant up                                             also resumes an interrupted setup
#   vagrant ssh -c 'cd /vagrant && make validate'          the results are copied to results/
#   vagrant provision                                      copies files that you have changed here
#   vagrant up --provider docker                           a container in place of a virtual machine

require_relative "vagrant/box"
require_relative "vagrant/container_key"
require_relative "vagrant/provider_choice"
require_relative "vagrant/results_guard"
require_relative "vagrant/transfer"

CPUS = Integer(ENV.fetch("TESTBED_CPUS", "2"))
MEMORY_MB = Integer(ENV.fetch("TESTBED_MEMORY_MB", "4096"))

# The step of `vagrant up` that copies the project into the machine.
class CopyProject < Vagrant.plugin("2", :provisioner)
  def provision
    ResultsGuard.started(@machine) # no trigger runs if a later step fails
    Transfer.upload(@machine)
  end
end

class TestbedPlugin < Vagrant.plugin("2")
  name "gossip-testbed"
  provisioner(:copy_project) { CopyProject }
  action_hook(:box) { |hook| hook.before(Vagrant::Action::Builtin::HandleBox, Box::Provide) }
end

Vagrant.configure("2") do |config|
  config.vm.box = Box.name_for(nil)
  config.vm.box_check_update = false # it would ask the registry at every start
  config.vm.hostname = "gossip-testbed"
  config.vm.synced_folder ".", "/vagrant", disabled: true

  # Vagrant takes the first provider that can start; see vagrant/provider_choice.rb.
  %i[libvirt virtualbox vmware_desktop parallels].each do |provider|
    config.vm.provider provider do |machine, override|
      machine.cpus = CPUS
      machine.memory = MEMORY_MB
      override.vm.box = Box.name_for(provider)
    end
  end

  # Debian's cloud images write their console to a serial port, and are reported not to boot without
  # one. libvirt gives every machine one.
  config.vm.provider :virtualbox do |machine|
    if CloudImage.architecture == "amd64"
      machine.customize ["modifyvm", :id, "--uart1", "0x3F8", "4", "--uartmode1", "file", File::NULL]
    end
  end

  # Last, so that Vagrant chooses it by itself only where it can start no virtual machine.
  config.vm.provider :docker do |container, override|
    override.vm.box = nil
    override.ssh.private_key_path = ContainerKey::PATH
    container.build_dir = File.join(__dir__, "vagrant")
    container.build_args = ["--build-arg", "KEY=#{ContainerKey.public_key}"]
    container.has_ssh = true
    container.create_args = ["--privileged"] # every run makes namespaces of its own, and mounts in them
    container.create_args << "--cpuset-cpus=0-#{CPUS - 1}" if ENV["TESTBED_CPUS"]
    container.create_args << "--memory=#{MEMORY_MB}m" if ENV["TESTBED_MEMORY_MB"]
  end

  # Always: Vagrant takes a machine for provisioned before its first step has ended. As the plain
  # user, so that .venv and results belong to it; the box lets it use sudo.
  config.vm.provision "project", type: :copy_project, run: "always"
  config.vm.provision "setup", type: "shell", run: "always", privileged: false, inline: <<~SHELL
    if ! command -v make >/dev/null; then
      echo "setup: installing make"
      apt="sudo DEBIAN_FRONTEND=noninteractive apt-get -o DPkg::Lock::Timeout=300"
      log=$($apt update 2>&1; $apt install -y make 2>&1) || { echo "$log"; exit 1; }
    fi
    sh /vagrant/setup.sh 2>&1 # Vagrant shows stderr in red
  SHELL

  config.trigger.after :ssh_run do |trigger|
    trigger.ruby { |_, machine| Transfer.fetch(machine) }
  end
  config.trigger.after [:up, :resume, :reload] do |trigger|
    trigger.ruby { |_, machine| ResultsGuard.started(machine) }
  end
  config.trigger.before [:halt, :suspend] do |trigger|
    trigger.ruby { |_, machine| ResultsGuard.before_stop(machine) }
  end
  config.trigger.before :reload do |trigger|
    trigger.ruby { |_, machine| ResultsGuard.before_reload(machine) }
  end
  config.trigger.before :destroy do |trigger|
    trigger.ruby { |_, machine| ResultsGuard.before_deletion(machine, "destroy") }
  end
end
