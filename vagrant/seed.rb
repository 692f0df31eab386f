# The small disk from which cloud-init learns how Vagrant logs in. A cloud image has no user.
#
# cloud-init looks for an ISO 9660 file system with the label CIDATA (its data source "NoCloud").
# Vagrant can make one too, but only with a program that Windows lacks, and not for libvirt. So this
# file writes the few records that two files need, by the standard ECMA-119.

require "json"

module Seed
  SECTOR = 2048
  SIZE = 2**20 # VirtualBox counts disks in megabytes
  # Sectors; the standard leaves the first 16 empty.
  PATH_TABLE = 18
  ROOT = 20

  module_function

  # The disk's bytes.
  def disk(hostname)
    iso("meta-data" => { "instance-id" => hostname, "local-hostname" => hostname }.to_json,
        "user-data" => "#cloud-config\n#{JSON.pretty_generate(settings)}\n")
  end

  def settings
    # Vagrant replaces these well-known keys with a new one at its first login.
    keys = Vagrant.source_root.join("keys", "vagrant.pub").read.lines.map(&:strip)
    user = { name: "vagrant", shell: "/bin/bash", sudo: "ALL=(ALL) NOPASSWD:ALL", ssh_authorized_keys: keys }
    # An upgrade in the background would make the hosts of a run late.
    no_upgrades = %w[systemctl disable --now apt-daily.timer apt-daily-upgrade.timer]
    { users: [user], manage_etc_hosts: true, runcmd: [no_upgrades] }
  end

  # A file system with these files, each of which is smaller than a sector.
  def iso(files)
    folder = ["\0", "\1"].map { |name| record(name, ROOT, SECTOR, folder: true) } # . and ..
    files.each_with_index do |(name, text), index|
      folder << record("#{name.upcase}.;1", ROOT + 1 + index, text.bytesize)
    end
    terminator = [255, "CD001", 1].pack("Ca5C")
    path_tables = %w[CxVvxx CxNnxx].map { |format| [1, ROOT, 1].pack(format) }
    sectors = [*[""] * 16, volume, terminator, *path_tables, folder.join, *files.values]
    sectors.map { |sector| sector.b.ljust(SECTOR, "\0") }.join.ljust(SIZE, "\0")
  end

  # The primary volume descriptor (section 8.4). Numbers are written twice, in both byte orders.
  def volume
    [1, "CD001", 1, "", "CIDATA"].pack("Ca5CxA32A32x8") +
      [SIZE / SECTOR, SIZE / SECTOR].pack("VNx32") +
      [1, 1, 1, 1, SECTOR, SECTOR].pack("vnvnvn") +
      [10, 10, PATH_TABLE, PATH_TABLE + 1].pack("VNVx4Nx4") +
      record("\0", ROOT, SECTOR, folder: true) +
      ["", *["0" * 16] * 4, 1].pack("A623a17a17a17a17C") # no publisher, and no dates
  end

  # A directory record (section 9.1), which has an even length.
  def record(name, sector, size, folder: false)
    length = (34 + name.size) / 2 * 2
    [length, sector, sector, size, size, folder ? 2 : 0, 1, 1, name.size, name]
      .pack("CxVNVNx7CxxvnCa#{length - 33}")
  end
end
