# The key by which Vagrant logs in to the container. Root in a privileged container is root on the
# computer, so the container never accepts Vagrant's well-known key, not even for a first login.

require "fileutils"
require "vagrant/util/keypair"

module ContainerKey
  PATH = File.expand_path("../.vagrant/container_key", __dir__)

  # Makes the pair of keys if there is none.
  def self.public_key
    unless File.size?(PATH) && File.size?("#{PATH}.pub")
      _, private_key, line = Vagrant::Util::Keypair.create
      FileUtils.mkdir_p(File.dirname(PATH))
      File.binwrite(PATH, private_key, perm: 0o600)
      File.binwrite("#{PATH}.pub", line)
    end
    File.read("#{PATH}.pub").strip
  end
end
