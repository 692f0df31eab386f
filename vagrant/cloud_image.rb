# Fetches Debian's official cloud image, and checks it against the checksums beside it.
#
# It is the variant "generic", which has the drivers for VirtualBox's devices; "genericcloud" lacks
# them. The image is not pinned: Debian withdraws old ones, and every result records its kernel and
# tool versions.

require "digest"
require "fileutils"
require "vagrant/util/downloader"

module CloudImage
  class Error < StandardError; end

  DEBIAN = "https://cloud.debian.org/images/cloud/trixie/latest"
  SUMS = "SHA512SUMS"

  module_function

  # Debian's name for this computer's processor.
  def architecture
    ENV.fetch("VAGRANT_HOST_ARCHITECTURE", RbConfig::CONFIG["target_cpu"]).match?(/arm64|aarch64/) ? "arm64" : "amd64"
  end

  # Puts the image into the folder, and returns its path. `source` is the address or the path of an
  # image, or of a folder that is laid out as Debian's.
  def fetch(source, folder, ui)
    source = source.tr("\\", "/").chomp("/")
    source += "/debian-13-generic-#{architecture}.qcow2" unless source.end_with?(".qcow2")
    name = File.basename(source)
    sums, image = File.join(folder, SUMS), File.join(folder, "image.qcow2")

    listed = copy(source.delete_suffix(name) + SUMS, sums, ui)
    wanted = File.binread(sums)[/^(\h{128}) [ *]#{Regexp.escape(name)}\r?$/, 1]
    raise Error, "#{listed} has no checksum for #{name}." unless wanted

    fetched = copy(source, image, ui)
    found = Digest::SHA512.file(image).hexdigest
    return image if found.casecmp?(wanted)

    raise Error, <<~TEXT.chomp
      #{fetched} has a wrong checksum, and was not used.
      Its SHA-512 begins with #{found[0, 16]}; #{listed} says #{wanted[0, 16]}.
      If the image was replaced during the download, the next `vagrant up` gets the new one.
    TEXT
  end

  # Returns the address without its password, for messages.
  def copy(address, file, ui)
    download = Vagrant::Util::Downloader.new(address, file, ui: ui)
    ui.detail("Fetching #{download.source}")
    address.include?("://") ? download.download! : IO.copy_stream(address, file)
    download.source
  rescue Vagrant::Errors::DownloaderError => error
    raise Error, "#{download.source} could not be fetched: #{error.extra_data[:message].strip}"
  rescue SystemCallError => error
    raise Error, "#{address} could not be copied: #{error.class.new.message}"
  end
end
