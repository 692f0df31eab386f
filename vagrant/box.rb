# Chooses the box of the virtual machine, and gets it without Vagrant's registry, which HashiCorp
# runs only until the end of 2026. The first `vagrant up` makes the box of Debian's cloud image.

require "digest"
require "tmpdir"
require_relative "box_formats"
require_relative "cloud_image"
require_relative "seed"

module Box
  OWN = "gossip-testbed/debian-13"

  PROVIDERS = %i[virtualbox libvirt].freeze

  # The testbed makes no box for other providers, so they get this one from the registry.
  FROM_REGISTRY = "bento/debian-12"

  OTHER_WAYS = <<~TEXT.freeze
    Alternatives (see docs/guides/machines.md):
      TESTBED_IMAGE=ADDRESS vagrant up   Debian's image from a mirror or a file (VirtualBox, libvirt)
      TESTBED_BOX=ADDRESS vagrant up     a box of your own
      vagrant up --provider docker       a container, which needs no box
      make validate                      on Linux and in WSL 2; on a Mac, by simulation
  TEXT

  # Vagrant prints its own kind of error without a backtrace.
  class Missing < Vagrant::Errors::VagrantError
    def error_message
      "#{extra_data[:problem]}\n\n#{OTHER_WAYS}"
    end
  end

  module_function

  # The name of the box for a provider, or for any other one if it is nil.
  def name_for(provider)
    return setting("TESTBED_BOX") if setting("TESTBED_BOX")
    return FROM_REGISTRY unless PROVIDERS.include?(provider)
    # Each image has a box of its own, or the first one would be used for ever.
    return "#{OWN}-#{Digest::SHA256.hexdigest(setting('TESTBED_IMAGE'))[0, 8]}" if setting("TESTBED_IMAGE")

    OWN
  end

  def setting(variable)
    ENV[variable] unless ENV.fetch(variable, "").empty?
  end

  # The step of `vagrant up` before Vagrant's own look for the box, which then finds it.
  class Provide
    def initialize(app, _env)
      @app = app
    end

    def call(env)
      machine = env[:machine]
      name = machine.config.vm.box
      own = name&.start_with?(OWN)
      if name && !own && Box.setting("TESTBED_IMAGE")
        raise Missing, problem: "TESTBED_IMAGE cannot be used: this machine uses the box #{name}."
      end

      (own ? make(machine) : download(env)) if name && !machine.box
      @app.call(env)
    end

    private

    # Vagrant adds a box only when it is whole, and the folder goes in any case.
    def make(machine)
      if machine.provider_name == :libvirt && CloudImage.architecture != "amd64"
        raise CloudImage::Error, "For libvirt, the testbed can build a box only on Intel and AMD processors."
      end

      name = machine.config.vm.box
      machine.ui.output("Building the box '#{name}' from Debian's cloud image (first time only)...")
      Dir.mktmpdir("gossip-testbed", machine.env.tmp_path) do |folder|
        image = CloudImage.fetch(Box.setting("TESTBED_IMAGE") || CloudImage::DEBIAN, folder, machine.ui)
        machine.ui.detail("Checksum verified. Converting the image for #{machine.provider_name}...")
        seed = File.join(folder, "seed.raw")
        File.binwrite(seed, Seed.disk(machine.config.vm.hostname))
        box = BoxFormats.make(machine, image, seed)
        machine.box = machine.env.boxes.add(box, name, Time.now.utc.strftime("%Y%m%d%H%M%S"))
      end
    rescue CloudImage::Error, SystemCallError => error
      raise Missing, problem: "No box was created. #{error.message.strip}"
    end

    def download(env)
      Vagrant::Action::Builtin::HandleBox.new(proc {}, env).call(env)
    rescue Vagrant::Errors::DownloaderInterrupted
      raise
    rescue Vagrant::Errors::VagrantError => error
      name = env[:machine].config.vm.box
      closed = "Vagrant's registry has no boxes after 2026, so name one by its address or path.\n"
      raise Missing, problem: "The box #{name} could not be added. #{closed if name.match?(%r{\A[\w-]+/[\w-]+\z})}#{error.message.strip}"
    end
  end
end
