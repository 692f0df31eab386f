# Chooses a provider that can start a machine.
#
# Vagrant takes the first provider of the Vagrantfile that reports itself as usable. The plugin
# vagrant-libvirt always does, and Debian installs it with Vagrant, even without a libvirt daemon.
# Vagrant does not ask for a default if the machine exists, or if `--provider` is given.

module ProviderChoice
  class NoProvider < Vagrant::Errors::NoDefaultProvider
    def error_key; end # or Vagrant would print the text of the parent class

    def error_message
      <<~TEXT
        No provider can start a machine. #{extra_data[:problem]}

        Install one of these, and run `vagrant up` again:
          libvirt     sudo apt-get install libvirt-daemon-system qemu-system-x86
                      with Debian's or Ubuntu's Vagrant: sudo apt-get install vagrant-libvirt
                      with HashiCorp's Vagrant: sudo apt-get install build-essential libvirt-dev
                                                vagrant plugin install vagrant-libvirt
                      sudo adduser $USER libvirt, then log in again; needs Linux with /dev/kvm
          VirtualBox  https://www.virtualbox.org/wiki/Downloads
          Docker      https://docs.docker.com/get-docker/

        If one is installed, `vagrant up --provider NAME` shows why it fails.
        On Linux, `make validate` also works without Vagrant.
      TEXT
    end
  end

  # Why libvirt cannot start a machine with these settings, or nil.
  def self.find_libvirt_problem(settings)
    return if settings.host.to_s != "" || settings.password # the user has configured a server

    require "libvirt"
    begin
      connection = ::Libvirt.open(settings.uri)
      return if connection.capabilities.include?("<domain type='#{settings.driver}'")

      "libvirt at #{settings.uri} does not support #{settings.driver}."
    rescue ::Libvirt::Error => error
      "libvirt at #{settings.uri} is not available: #{error.libvirt_message}."
    ensure
      connection&.close
    end
  end

  def default_provider(**options)
    chosen = super
    requested = ENV["VAGRANT_DEFAULT_PROVIDER"] == chosen.to_s
    return chosen if chosen != :libvirt || requested || options[:check_usable] == false

    problem = ProviderChoice.find_libvirt_problem(vagrantfile.config.vm.get_provider_config(:libvirt))
    return chosen unless problem

    super(**options, exclude: [*options[:exclude], :libvirt])
  rescue Vagrant::Errors::NoDefaultProvider
    return chosen if chosen && !ARGV.include?("up") # `vagrant validate` needs no working provider

    raise NoProvider, problem: problem
  end
end

Vagrant::Environment.prepend(ProviderChoice)
