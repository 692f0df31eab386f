# Copies the project into the virtual machine, and its results back.
#
# Both ways go over Vagrant's own ssh connection, as archives that Ruby packs and unpacks. So the
# user's computer needs neither rsync nor tar, which Windows lacks, nor a folder that the provider
# shares, which would be too slow and poor in features for a run.

require "securerandom"
require "tmpdir"
require "zlib"
require_relative "project_archive"
require_relative "results_folder"
require_relative "tar"

module Transfer
  PROJECT = File.expand_path("..", __dir__)
  THERE = "/vagrant"
  NAMED = 10 # files that get a line of their own; on a full disk, thousands fail

  # Unpacks the project over an earlier copy. Files that were deleted here are deleted there, and
  # files that were made there stay. `.sums` has the checksums of the last complete copy. A file that
  # was edited there stays too, unless it has also changed here; then it is saved among the results.
  # Python overlooks an edit that keeps the size and the second of a file, so the compiled copies of
  # changed files are removed.
  UNPACK = <<~SH.freeze
    trap 'rm -rf $work.*' EXIT
    sudo mkdir -p #{THERE}
    sudo chown "$(id -u):$(id -g)" #{THERE}
    cd #{THERE}
    mkdir -p results
    touch .copied .sums $work.kept
    sums() {
      while IFS= read -r file; do [ -L "./$file" ] || [ ! -f "./$file" ] || printf '%s\\0' "$file"; done |
        xargs -r0 sha1sum -z -- | tr '\\0' '\\n' | sort -u
    }
    mkdir -m 700 $work.new
    tar --warning=no-timestamp --quoting-style=literal -xvzf $work.tar.gz -C $work.new >$work.names
    (cd $work.new && sums) <$work.names >$work.after
    cat .copied $work.names | sums >$work.before
    comm -12 .sums $work.after | cut -c 43- >$work.unchanged
    saved=results/edited-$(date -u +%Y%m%dT%H%M%S.%NZ)
    sort -u .sums $work.after | comm -23 $work.before - | cut -c 43- | while IFS= read -r file; do
      if grep -aqxF -- "$file" $work.unchanged; then
        printf '%s\\n' "$file" >>$work.kept
        echo "project: $file was edited in the machine, and is kept; to replace it, delete it there"
      else
        mkdir -p $saved
        cp -p --parents -- "$file" $saved
        echo "project: $file is replaced or removed; the machine's version is in $saved"
      fi
    done | sed '21s/.*/project: and more files/; 22,$d'
    rm .sums
    grep -av '/$' .copied | grep -avxFf $work.kept | xargs -rd '\\n' rm -f -- || true # tar names a file that it cannot replace
    grep -a '/$' .copied | grep -avx results/ | sort >$work.folders
    cp $work.names .copied
    sort .copied | comm -23 $work.folders - | sort -r | while IFS= read -r folder; do
      sudo rm -rf "./${folder}__pycache__"
      rmdir "./$folder" 2>/dev/null || true # it has files that were made there
    done
    comm -23 $work.before $work.after | cut -c 43- | grep -a '[.]py$' | while IFS= read -r file; do
      sudo rm -f "$(dirname "./$file")/__pycache__/$(basename "./$file" .py)".*.pyc
    done
    grep -avxFf $work.kept .copied |
      xargs -rd '\\n' tar --warning=no-timestamp -xzf $work.tar.gz --no-recursion --no-unquote --
    cp $work.after .sums
  SH

  # Saves the project's files that were made or edited in the machine among the results, which
  # outlive it. Hidden folders are those of tools.
  RESCUE = <<~SH.freeze
    cd #{THERE} 2>/dev/null || exit 0 # the project was never copied
    saved=results/edited-$(date -u +%Y%m%dT%H%M%S.%NZ)
    sudo find . -mindepth 1 \\( -path ./results -o -path './.*' -o -name __pycache__ -o -name '*.egg-info' \\
      -o -name .venv -o -name node_modules \\) -prune -o -type f -printf '%P\\0' | sudo xargs -r0 sha1sum -z -- |
      sort -z | comm -z -23 - <(cat .sums 2>/dev/null | tr '\\n' '\\0') | cut -z -c 43- |
      sudo xargs -r0 sh -c 'mkdir -p "$0" && cp -p --parents -t "$0" -- "$@"' $saved
    [ ! -d $saved ] || echo "project: the files that you made or edited in the machine are in $saved"
  SH

  # Packs what is new below results/. `.fetched` has a record "VERSION NAME" for each file that has
  # arrived, so nothing depends on the machine's clock. The archive begins with the errors of the
  # search and the new records. A manifest makes its run whole, so it follows the other files. All
  # links come last, because the copy for an old link may need the new files. The README and the
  # published validation belong to the repository, so they are never copied back.
  PACK = <<~SH.freeze
    mkdir -m 700 $work
    cd $work
    results=#{THERE}/results
    [ -d $results ] || { results=$work/none; mkdir none; }
    echo 'files that the search has missed' >errors
    (cd $results && sudo find . -mindepth 1 -ignore_readdir_race -name '.partial-*' -prune -o -path ./README.md \\
      -o -type f -regex './published/[^/]*' \\
      -o -type d -printf 'd %p\\0' -o -type f,l -printf '%y,%s,%C@ %p\\0') >found 2>>errors &&
      : >errors # sudo also warns of a host name that it cannot resolve
    sort -z found >all
    cat #{THERE}/.fetched 2>/dev/null | comm -z -23 all - >new
    { sed -z '/^l/d; /manifest.json$/d' new; sed -zn '/^[^l].*manifest.json$/p' new; sed -zn '/^l/p' all; } |
      cut -z -d ' ' -f 2- >names
    sudo tar --format=pax --hard-dereference --ignore-failed-read --no-recursion -cz errors new \\
      -C $results --null --no-unquote -T $work/names >results.tar.gz || [ $? -eq 1 ] # 1: a file was being written
  SH

  # If this fails, as on a full disk, the same files are copied once more.
  REMEMBER = <<~SH.freeze
    cd $work
    touch failed
    comm -z -23 all failed >#{THERE}/.fetching && mv #{THERE}/.fetching #{THERE}/.fetched || true
  SH

  module_function

  def upload(machine)
    work = temporary_name
    Dir.mktmpdir do |folder|
      archive = File.join(folder, "project.tar.gz")
      Zlib::GzipWriter.open(archive) do |gzip|
        ProjectArchive.new(PROJECT, gzip) { |line| machine.ui.warn("project: #{line}") }.write
      end
      run(machine, work, "install -m 600 /dev/null $work.tar.gz\n") # the upload keeps this mode
      machine.communicate.upload(archive, "#{work}.tar.gz")
    end
    run(machine, work, UNPACK)
  end

  # Copies new results here, and returns whether all have arrived. Never raises an error, so that a
  # machine can always be switched off.
  def fetch(machine, with_edits: false)
    raise "the machine is not responding" unless machine.state.id == :running && machine.communicate.ready?

    run(machine, temporary_name, RESCUE) if with_edits
    problems = Dir.mktmpdir { |folder| download(machine, folder) }
    problems.first(NAMED).each { |problem| machine.ui.warn("results: not copied: #{problem.scrub}") }
    machine.ui.warn("results: not copied: #{problems.size - NAMED} more files") if problems.size > NAMED
    machine.ui.warn("results: these files are still in #{THERE}/results; all others were copied") if problems.any?
    problems.empty?
  rescue StandardError => error
    machine.ui.warn("results: not copied (#{error.message.scrub.strip.lines.last}); they are still in #{THERE}/results")
    false
  end

  # Returns a line for each file that has not arrived. The next call tries these files again.
  def download(machine, folder)
    work = temporary_name
    archive, list = File.join(folder, "results.tar.gz"), File.join(folder, "failed")
    run(machine, work, PACK)
    machine.communicate.download("#{work}/results.tar.gz", archive)
    results = ResultsFolder.new(File.join(PROJECT, "results")) { |line| machine.ui.warn("results: #{line}") }
    failed, problems = Zlib::GzipReader.open(archive) { |gzip| unpack(gzip, results) }
    if failed.any?
      File.binwrite(list, failed.map { |record| "#{record}\0" }.join)
      machine.communicate.upload(list, "#{work}/failed")
    end
    run(machine, work, REMEMBER)
    problems
  ensure
    machine.communicate.test("rm -rf #{work}")
  end

  # Returns the records of the files that have not arrived, and the lines that say why.
  def unpack(archive, results)
    errors, missing, reasons = [], {}, {}
    Tar.read(archive) do |entry, content|
      name = entry.name.b.chomp("/")
      if name == "errors" then errors = content.to_a.join.lines(chomp: true)
      elsif name == "new" then missing = content.to_a.join.split("\0").to_h { |record| [record.partition(" ").last, record] }
      elsif entry.kind == :link then results.link(entry, new: missing.key?(name))
      else results.write(entry, content)
      end
      missing.delete(name)
    rescue SystemCallError => error
      reasons[name] = SystemCallError.new(nil, error.errno).message.b
    end
    missing.each_key { |name| reasons[name] ||= "the machine cannot read it" }
    lines = errors + reasons.map { |name, reason| "#{name.delete_prefix('./')} (#{reason})" }
    [missing.values, lines.map { |line| line.force_encoding("UTF-8") }]
  end

  # Each copy has files of its own in the machine, because two commands may run at once.
  def temporary_name
    "/tmp/gossip-testbed-#{SecureRandom.hex(6)}"
  end

  # In a subshell: Vagrant types the script into a login shell, where `set -e` would also end the
  # shell's logout file, and make an error of it.
  def run(machine, work, script)
    machine.communicate.execute("(\nset -e\nexport LC_ALL=C\nwork=#{work}\n#{script})") do |stream, text|
      machine.ui.warn(text.scrub.chomp) if stream == :stdout
    end
  end
end
