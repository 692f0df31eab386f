# The project's Vagrantfile, on a computer that can only emulate a machine, and therefore slowly.
load File.join(Dir.pwd, "Vagrantfile")

Vagrant.configure("2") do |config|
  config.ssh.connect_timeout = 600
  config.vm.boot_timeout = 1800
  config.vm.graceful_halt_timeout = 600
  config.vm.provider :libvirt do |libvirt|
    libvirt.driver = "qemu"
    # A processor without AVX. For a masked load (vmaskmov), QEMU 7.2 also reads what the mask leaves
    # out. numpy adds with such loads: if an array ends where its memory ends, that is a
    # segmentation fault. A real processor reads only what it is asked for.
    libvirt.cpu_mode = "custom"
    libvirt.cpu_model = "Westmere"
    libvirt.serial type: "file", source: { path: "/var/log/console.log" }
  end
end
