# Writes the machine's results into the folder `results` on this computer.
#
# A file appears whole or not at all. Where no symbolic links can be made, as on Windows, a link
# such as `latest` becomes a copy of its run.

require "fileutils"
require "find"
require "pathname"
require "set"

class ResultsFolder
  # The file that marks a folder as the copy for a link, and lists its files. No other folder is
  # ever replaced.
  MARK = ".copy-for-link"

  # The block gets a line for each link that is left out, and for edits that are saved.
  def initialize(path, &warn)
    FileUtils.mkdir_p(path)
    @root = File.realpath(path).force_encoding("UTF-8")
    @warn = warn
    @changed = Set.new
  end

  # Writes a file or a folder of an archive. Raises SystemCallError.
  def write(entry, content)
    path = place(entry.name)
    return FileUtils.mkdir_p(path, mode: (entry.mode & 0o777 & ~File.umask) | 0o700) if entry.kind == :folder

    replace(path) do |partial|
      File.open(partial, "wb", (entry.mode & 0o777) | 0o600) do |file|
        content.each { |part| file.write(part) }
      end
      File.utime(entry.time, entry.time, partial)
    end
    @changed << path until !inside?(path = File.dirname(path)) || @changed.include?(path)
  end

  # Makes a link that is `new`, or renews the copy for an old one. Call it after all files.
  def link(entry, new:)
    path = place(entry.name)
    target = File.absolute_path(entry.target, File.dirname(path))
    return unless new || (copy?(path) && @changed.include?(target))
    return leave_out(entry, "#{entry.target} is not among the results") unless result?(target, path)
    return leave_out(entry, "a folder has the same name; rename that folder") if folder?(path) && !copy?(path)

    replace(path) do |partial|
      link_or_copy(target, partial)
      save_edits(path) if copy?(path)
      FileUtils.rm_r(path) if copy?(path) || File.symlink?(path)
    end
  end

  private

  def link_or_copy(target, path)
    File.symlink(Pathname(target).relative_path_from(File.dirname(path)), path)
  rescue SystemCallError, NotImplementedError
    FileUtils.cp_r(target, path, preserve: true)
    File.binwrite(File.join(path, MARK), versions(path).keys.join("\0")) if File.directory?(path)
  end

  # A file that the user has added to a copy, or edited there, exists nowhere else.
  def save_edits(copy)
    copied = File.binread(File.join(copy, MARK)).split("\0").to_set
    edited = versions(copy).reject { |version, _| copied.include?(version) }.values
    return if edited.empty?

    saved = "#{copy}-edits-#{Time.now.utc.strftime('%Y%m%dT%H%M%S.%6NZ')}"
    edited.each do |name|
      FileUtils.mkdir_p(File.dirname(File.join(saved, name)))
      FileUtils.cp(File.join(copy, name), File.join(saved, name), preserve: true)
    end
    @warn.call("#{File.basename(copy)} is replaced; the files that you changed in it are in #{saved}".scrub)
  end

  # The names of the files below a folder. Each key has the size, the time and the name.
  def versions(folder)
    files = Find.find(folder).select { |file| File.file?(file) } - [File.join(folder, MARK)]
    files.to_h do |file|
      name = file.delete_prefix("#{folder}/")
      ["#{File.size(file)} #{File.mtime(file).to_r} #{name}".b, name]
    end
  end

  def replace(path)
    FileUtils.mkdir_p(File.dirname(path))
    partial = File.join(File.dirname(path), ".partial-copy-#{Process.pid}")
    yield partial
    File.rename(partial, path)
  ensure
    FileUtils.rm_rf(partial) if partial
  end

  # The machine has chosen the name, and on Windows a backslash in it separates folders.
  def place(name)
    File.absolute_path(name, @root).tap { |path| raise Errno::EINVAL unless inside?(path) }
  end

  def inside?(path)
    path.start_with?("#{@root}/")
  end

  # A folder above the link could not be copied into itself.
  def result?(target, link)
    inside?(target) && File.exist?(target) && !link.start_with?("#{target}/")
  end

  def folder?(path)
    File.directory?(path) && !File.symlink?(path)
  end

  def copy?(path)
    folder?(path) && File.exist?(File.join(path, MARK))
  end

  def leave_out(entry, reason)
    @warn.call("the link #{entry.name.delete_prefix('./')} is skipped: #{reason}".scrub)
  end
end
