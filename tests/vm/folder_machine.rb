# Runs Ruby code with the files of vagrant/ in the current folder, but without Vagrant. In that code,
# `machine` is a folder in place of a virtual machine.   ruby folder_machine.rb FOLDER CODE

module Vagrant
  module Errors
    class VagrantError < StandardError
      attr_reader :extra_data

      def initialize(extra_data)
        @extra_data = extra_data
        super(error_message)
      end
    end
  end
end

require "tempfile"
require "./vagrant/results_guard"

FolderMachine = Struct.new(:data_dir, :id, :provider_name) do
  %i[communicate state ui].each { |part| define_method(part) { self } }

  def ready? = true
  def warn(line) = puts(line)
  def test(script, **options) = system("bash", "-c", "sudo() { [ $1 != find ] || echo sudo: a warning >&2; \"$@\"; }\n#{inside(script)}", **options)

  def execute(script)
    Tempfile.create do |output|
      test(script, out: output) || raise("the script failed")
      File.foreach(output.path) { |line| yield :stdout, line }
    end
  end

  def upload(here, there) = FileUtils.cp(here, inside(there))
  def download(there, here) = FileUtils.cp(inside(there), here)
  def inside(text) = text.gsub(%r{/tmp/|/vagrant}) { |path| "#{data_dir}#{path}" }
end

machine = FolderMachine.new(Pathname(ARGV[0]), :running, :docker)
eval(ARGV[1])
