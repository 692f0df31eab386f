# Writes and reads tar archives in the pax format of POSIX.1-2001, as far as the transfer needs it.
#
# The classes of RubyGems will not do: they refuse long names, and give all files one time.

module Tar
  BLOCK = 512
  KINDS = { file: "0", link: "2", folder: "5", extension: "x" }.freeze

  # `kind` is a key of KINDS, and `target` is where a link leads.
  Entry = Struct.new(:name, :kind, :mode, :time, :size, :target, keyword_init: true)

  module_function

  # Writes an entry. For a file, the block writes its `size` bytes.
  def write(archive, entry)
    fields = { path: entry.name, linkpath: entry.target, size: entry.size, mtime: entry.time.strftime("%s.%N") }
    extension = fields.compact.map { |key, value| record(key, value) }.join
    archive.write(header(:extension, 0o644, extension.bytesize), extension, padding(extension.bytesize))
    archive.write(header(entry.kind, entry.mode, 0))
    yield if block_given?
    archive.write(padding(entry.size || 0))
  end

  def finish(archive)
    archive.write("\0" * 2 * BLOCK)
  end

  # Yields each entry, with its content as an enumerator of strings. Raises EOFError if the archive
  # is cut off.
  def read(archive)
    fields = {}
    until (block = exactly(archive, BLOCK)).count("\0") == BLOCK
      entry = parse_header(block, fields)
      left = entry.size
      content = Enumerator.new do |parts|
        while left.positive?
          part = exactly(archive, [left, 65_536].min)
          left -= part.bytesize
          parts << part
        end
      end
      fields = entry.kind == :extension ? parse_records(content.to_a.join) : {}
      yield entry, content unless entry.kind == :extension
      content.each { next } # skips what the block has not read
      exactly(archive, -entry.size % BLOCK)
    end
  end

  # The extension before a header overrides its name, size, time and target.
  def header(kind, mode, size)
    numbers = [mode, 0, 0, size, 0].map { |number| number.to_s(8) }
    block = ["entry", *numbers, " " * 8, KINDS.fetch(kind), "target", "ustar", "00"]
            .pack("a100 a8 a8 a8 a12 a12 a8 a a100 a6 a2 x247")
    block[148, 7] = format("%06o\0", block.sum(32))
    block
  end

  def parse_header(block, fields)
    name, mode, size, time, kind, target = block.unpack("Z100 Z8 x16 Z12 Z12 x8 a Z100")
    Entry.new(name: fields.fetch("path", name).force_encoding("UTF-8"),
              kind: KINDS.key(kind),
              mode: mode.oct,
              time: Time.at(fields.fetch("mtime", time.oct).to_r),
              size: fields.fetch("size", size.oct).to_i,
              target: fields.fetch("linkpath", target).force_encoding("UTF-8"))
  end

  # A record begins with its length, which counts its own digits.
  def record(key, value)
    text = " #{key}=#{value}\n".b
    length = text.bytesize + (text.bytesize + text.bytesize.to_s.size).to_s.size
    length.to_s + text
  end

  def parse_records(text)
    fields = {}
    until text.empty?
      key, value = text.slice!(0, text.to_i).match(/\A\d+ (.*?)=(.*)\n\z/m).captures
      fields[key] = value
    end
    fields
  end

  def padding(size)
    "\0" * (-size % BLOCK)
  end

  def exactly(archive, size)
    bytes = archive.read(size)
    raise EOFError, "the archive is truncated" unless bytes&.bytesize == size

    bytes.b
  end
end
