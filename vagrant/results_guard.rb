# Keeps Vagrant from deleting a machine with results that are nowhere else.
#
# A machine that is off cannot be asked. So a file marks it from its start until it is switched off
# with all results copied.

require "fileutils"
require_relative "transfer"

module ResultsGuard
  INSIST = "TESTBED_DISCARD_RESULTS"

  # Vagrant prints its own kind of error without a backtrace.
  class NotCopied < Vagrant::Errors::VagrantError
    def error_message
      command = "vagrant #{extra_data[:command]}"
      insist = Gem.win_platform? ? "$env:#{INSIST}=1; #{command}; $env:#{INSIST}=0" : "#{INSIST}=1 #{command}"
      <<~TEXT
        The machine is kept, because it may have results that have not been copied.
        To save them, #{extra_data[:remedy]}, and type `#{command}` again.
        To delete them with the machine: #{insist}
      TEXT
    end
  end

  module_function

  def started(machine)
    FileUtils.touch(mark(machine))
  end

  def before_stop(machine)
    return unless machine.state.id == :running

    Transfer.fetch(machine) ? FileUtils.rm_f(mark(machine)) : started(machine)
  end

  # A container is replaced by a new one, a virtual machine only starts again.
  def before_reload(machine)
    machine.provider_name == :docker ? before_deletion(machine, "reload") : before_stop(machine)
  end

  # Raises NotCopied. `command` is the one of Vagrant that would delete the machine.
  def before_deletion(machine, command)
    state = machine.state.id
    return if state == :not_created

    copied = state == :running ? Transfer.fetch(machine, with_edits: true) : !mark(machine).exist?
    return if copied || ENV[INSIST] == "1"

    remedy = state == :running ? "fix the error above" : "start it with `vagrant up`"
    raise NotCopied, command: command, remedy: remedy
  end

  # Vagrant empties this folder when it deletes the machine.
  def mark(machine)
    machine.data_dir.join("may_have_results")
  end
end
