# Packs the project for the machine: each file with its content, its time and its permissions.

require "open3"
require "pathname"
require_relative "tar"

class ProjectArchive
  COMMIT = "testbed/commit.txt"

  # The files of tools, and the results, which travel the other way. No line names these.
  TOOLS = %r{
    (\A|/)(\.git|\.vagrant|__pycache__|\.(mypy|pytest|ruff)_cache|\.hypothesis|[^/]+\.egg-info)(/|\z)
    | \A\.venv(-old|-python)?(/|\z) | \Aresults/(?!README\.md\z)
  }x

  # Thousands of files, some of which fit only this computer.
  LIBRARIES = %r{(\A|/)(node_modules|\.venv)(/|\z)}

  # The block gets a line for each file that will be missing in the machine, or will not run there.
  def initialize(project, archive, &warn)
    @project = File.realpath(project).force_encoding("UTF-8")
    @archive = archive
    @warn = warn
  end

  def write
    children(@project).each { |name| add(name, [@project]) }
    text = commit
    entry = Tar::Entry.new(name: COMMIT, kind: :file, mode: 0o644, time: Time.now, size: text.bytesize)
    Tar.write(@archive, entry) { @archive.write(text) }
    Tar.finish(@archive)
  end

  private

  # `above` has the real paths of the folders that lead to this name.
  def add(name, above)
    return if name.scrub.match?(TOOLS) || name == COMMIT
    return leave_out(name, "install these libraries in the machine") if name.scrub.match?(LIBRARIES)
    return leave_out(name.inspect, "its name has a line break") if name.include?("\n")

    path = File.join(@project, name)
    real, status = reading(name) { [File.realpath(path).force_encoding("UTF-8"), File.stat(path)] }
    return unless status

    # Windows has no permissions of this kind. The owner must be able to replace the copy.
    mode = Gem.win_platform? ? 0o755 : (status.mode & 0o777) | (status.directory? ? 0o700 : 0o600)
    entry = Tar::Entry.new(name: name, mode: mode, time: status.mtime)
    if File.symlink?(path) && packed?(real) then add_link(entry, real)
    elsif status.file? then add_file(entry, path)
    elsif !status.directory? then leave_out(name, "it is neither a file nor a folder")
    elsif above.any? { |folder| inside?(folder, real) } then leave_out(name, "it is a link to a parent folder")
    else add_folder(entry, path, [*above, real])
    end
  end

  def add_link(entry, real)
    entry.kind = :link
    entry.target = Pathname(real).relative_path_from(File.dirname(File.join(@project, entry.name)))
    Tar.write(@archive, entry)
  end

  def add_folder(entry, path, above)
    entry.kind = :folder
    Tar.write(@archive, entry.dup.tap { |folder| folder.name += "/" })
    reading(entry.name) { children(path) }&.each { |child| add("#{entry.name}/#{child}", above) }
  end

  def add_file(entry, path)
    file = reading(entry.name) { File.open(path, "rb") } or return
    first_line = reading(entry.name) { file.gets(256) || "" } or return
    # Windows has no run bit. ELF is the format of programs that are compiled for Linux.
    runs = Gem.win_platform? ? first_line.start_with?("#!", "\x7FELF") : file.stat.mode.anybits?(0o100)
    if runs && first_line.start_with?("#!") && first_line.end_with?("\r\n")
      @warn.call("#{entry.name.scrub} has Windows line endings, so Linux cannot run it; save it with LF")
    end
    entry.kind, entry.size = :file, file.size
    entry.mode &= ~0o111 unless runs
    file.rewind
    Tar.write(@archive, entry) do
      missing = entry.size - IO.copy_stream(file, @archive, entry.size)
      @archive.write("\0" * missing)
      @warn.call("#{entry.name.scrub} changed while it was being copied; run: vagrant provision") if missing.positive?
    end
  ensure
    file&.close
  end

  def children(path)
    Dir.children(path, encoding: "UTF-8").sort
  end

  # Whether the target of a link is in the archive. If it is not, its content replaces the link.
  def packed?(real)
    inside?(real, @project) && !real.scrub.delete_prefix("#{@project}/").match?(Regexp.union(TOOLS, LIBRARIES))
  end

  def inside?(path, folder)
    File.join(path, "").start_with?(File.join(folder, ""))
  end

  # The result of the block; nil if the file cannot be read.
  def reading(name)
    yield
  rescue SystemCallError => error
    leave_out(name, SystemCallError.new(nil, error.errno).message)
  end

  def leave_out(name, reason)
    @warn.call("#{name.scrub} is skipped: #{reason}")
    nil
  end

  # As testbed/install/commit.py reads it. Only git here knows the commit.
  def commit
    head = git("rev-parse", "HEAD") or return "unknown\n"
    changes = git("status", "--porcelain", "--untracked-files=no")
    "#{head.strip} #{changes&.empty? ? 'clean' : 'modified'}\n"
  end

  def git(*arguments)
    output, status = Open3.capture2("git", "-C", @project, *arguments, err: File::NULL)
    output if status.success?
  rescue SystemCallError # no git here
    nil
  end
end
