# Makes a box of a cloud image, with the programs that its provider has anyway.
#
# A box has two disks: the image, and the seed for cloud-init. The image grows into its disk when
# it first boots.

require "json"
require "rubygems/package"
require "securerandom"
require "vagrant/util/busy"
require_relative "cloud_image"

module BoxFormats
  DISK_MB = 20 * 1024 # the image has 3 GB; a disk takes only the room that is written to

  # By architecture: what VirtualBox needs to create a machine, to boot it, and to attach its disks.
  VIRTUALBOX = {
    "amd64" => [%w[--ostype Debian_64], %w[--ioapic on], "sata"],
    "arm64" => [%w[--ostype Debian_arm64 --platform-architecture arm], %w[--firmware efi], "virtio"]
  }.freeze

  class Interrupted < Vagrant::Errors::VagrantError
    def error_message
      "Interrupted. No box was created; run `vagrant up` to start again."
    end
  end

  module_function

  # Raises Interrupted after a block during which Ctrl-C was pressed. Vagrant itself lets the
  # running step go on.
  def unless_interrupted
    interrupted = false
    Vagrant::Util::Busy.busy(-> { interrupted = true }) { yield }
  ensure
    raise Interrupted if interrupted
  end

  # Returns the path of the box, which is beside the image. `seed` is the path of a raw disk.
  def make(machine, image, seed)
    content = File.join(File.dirname(image), "box")
    Dir.mkdir(content)
    metadata = unless_interrupted { public_send(machine.provider_name, machine, image, seed, content) }
    File.write(File.join(content, "metadata.json"), { provider: machine.provider_name, **metadata }.to_json)
    machine.ui.detail("Packing the box...")
    unless_interrupted { pack(content, "#{content}.tar") }
  end

  def libvirt(_machine, image, seed, content)
    qemu_img("resize", "-f", "qcow2", image, "#{DISK_MB}M")
    File.rename(image, File.join(content, "debian.qcow2"))
    qemu_img("convert", "-f", "raw", "-O", "qcow2", seed, File.join(content, "seed.qcow2"))
    { disks: [{ path: "debian.qcow2" }, { path: "seed.qcow2" }] }
  end

  def qemu_img(*arguments)
    raise CloudImage::Error, "qemu-img was not found; install the package qemu-utils." unless Vagrant::Util::Which.which("qemu-img")

    done = Vagrant::Util::Subprocess.execute("qemu-img", *arguments)
    raise CloudImage::Error, done.stderr.strip unless done.exit_code.zero?
  end

  # VirtualBox exports a machine that never runs, so the description fits its version.
  def virtualbox(machine, image, seed, content)
    manage = ->(*arguments) { vboxmanage(machine, *arguments) }
    create, boot, bus = VIRTUALBOX.fetch(CloudImage.architecture)
    name = "gossip-testbed-box-#{SecureRandom.hex(4)}"
    disks = ["#{image}.vdi", "#{seed}.vdi"]
    manage.call("createvm", "--name", name, "--basefolder", File.dirname(image), "--register", *create)
    manage.call("modifyvm", name, "--rtcuseutc", "on", "--graphicscontroller", "vmsvga", "--vram", "16",
                "--nic1", "nat", "--nictype1", "82540EM", *boot)
    manage.call("storagectl", name, "--name", "Disks", "--add", bus, "--portcount", "2", "--bootable", "on")
    machine.ui.detail("Converting the disk (step 1 of 2)...")
    manage.call("clonemedium", "disk", image, disks[0], "--format", "VDI")
    manage.call("modifymedium", "disk", disks[0], "--resize", DISK_MB.to_s)
    manage.call("convertfromraw", seed, disks[1], "--format", "VDI")
    disks.each_with_index do |disk, port|
      manage.call("storageattach", name, "--storagectl", "Disks", "--port", port.to_s, "--type", "hdd", "--medium", disk)
    end
    machine.ui.detail("Exporting the machine (step 2 of 2)...")
    manage.call("export", name, "--output", File.join(content, "box.ovf"))
    {}
  ensure
    # VirtualBox remembers every machine and every disk that it has opened.
    [["unregistervm", name, "--delete"], *[image, *disks].map { |disk| ["closemedium", "disk", disk] }].each do |command|
      machine.provider.driver.raw(*command) # it fails for a disk that was never opened, or went with the machine
    end
  end

  # Shows the percentages that VBoxManage prints. The driver's `execute` will not do: after an
  # interrupt, it ignores all exit codes.
  def vboxmanage(machine, *arguments)
    shown = false
    done = unless_interrupted do
      machine.provider.driver.raw(*arguments) do |_, text|
        next unless (percent = text.scan(/(\d+)%/).last)

        shown = true
        machine.ui.clear_line
        machine.ui.report_progress(percent.first.to_i, 100, false)
      end
    ensure
      machine.ui.clear_line if shown
    end
    return if done.exit_code.zero? && !done.stderr.match?(/VBoxManage\S*: error:/)

    raise CloudImage::Error, "VBoxManage #{arguments.first} failed: #{done.stderr.strip}"
  end

  def pack(content, box)
    File.open(box, "wb") do |file|
      Gem::Package::TarWriter.new(file) do |tar|
        Dir.each_child(content) do |name|
          path = File.join(content, name)
          tar.add_file_simple(name, 0o644, File.size(path)) { |entry| IO.copy_stream(path, entry) }
        end
      end
    end
    box
  end
end
