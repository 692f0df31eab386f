"""The search for link changes in the part of a script that lies beyond its time limit."""

from __future__ import annotations

import sys
import threading
from types import ModuleType

import pytest
from mininet.net import Mininet

from testbed.emulator.shell import unread_changes


class Net(Mininet):
    def __init__(self):
        self.stop = lambda: None


class CutOff(BaseException):
    pass


@pytest.fixture
def find(tmp_path, monkeypatch):
    """Runs a script until it calls `wait`, and returns the place that the search finds there."""
    monkeypatch.chdir(tmp_path)
    (tmp_path / "cut.sh").write_text("tc qdisc add dev $1 root netem loss 5%")
    (tmp_path / "show.sh").write_text("# tc qdisc add dev $1 root netem loss 5%\ntc -s qdisc")

    def load(name, text, **names):
        path, module = tmp_path / f"{name}.py", ModuleType(name)
        path.write_text(text)
        vars(module).update(names, __file__=str(path))
        monkeypatch.setitem(sys.modules, name, module)
        exec(compile(text, str(path), "exec"), vars(module))

    def run(text):
        found = []

        def wait(*_):
            found.append(unread_changes.find_link_change(tmp_path / "mine.py"))
            raise CutOff

        load("faults", "def cut(net):\n    net.configLinkStatus('h1', 's1', 'down')")
        names = {"wait": wait, "net": Net(), "done": lambda *_, **__: None}
        with pytest.raises((CutOff, NameError)):  # a `finally` clause uses undefined names
            load("mine", text, **names)
        for thread in threading.enumerate():
            if isinstance(thread, threading.Timer) and thread.function.__module__ == "mine":
                thread.cancel()
                thread.join()
        return found[0]

    return run


CHANGE = "intf.config(loss=50)"
TC = "tc qdisc change dev h1-eth0 root netem delay 5ms"
SCHEDULER = "import sched\ns = sched.scheduler(delayfunc=wait)\n"
ARGUMENTS = "import argparse\nargs = argparse.Namespace(fail=%s)\n"


@pytest.mark.parametrize(
    ("text", "line"),
    [
        (f"wait()\n{CHANGE}\nCLI(net)", 2),
        (f"wait(); {CHANGE}", 1),
        ("wait()\nintf.config(**options)", 2),
        (f"wait()\nh1.cmd('{TC}')", 2),
        ("wait()\nh1.cmd(f'tc qdisc {verb} dev {intf} root netem loss {loss}%')", 2),
        ("wait()\nrun(['tc', 'qdisc', 'del', 'dev', name, 'root'])", 2),
        (f"command = '{TC}'\nwait()\nh1.cmd(command)", 3),
        ("command = 'tc qdisc del dev {} root'\nwait()\nh1.cmd(command.format(intf))", 3),
        (f"commands = ['{TC}']\nwait()\nfor each in commands: h1.cmd(each)", 3),
        ("wait()\nh1.cmd('ip link set %s down' % intf)", 2),
        ("wait()\ns1.detach('s1-eth1')", 2),
        ("wait()\nr1.cmd('ip route del 10.0.2.0/24')", 2),
        ("wait()\nh1.cmd('sh cut.sh h1-eth0')", 2),
        (f"wait('sleep 20; {TC}')", 1),
        (f"def main():\n    wait()\nmain()\n{CHANGE}", 4),
        (f"def degrade():\n    {CHANGE}\nwait()\ndegrade()", 2),
        (f"wait()\ndef degrade():\n    {CHANGE}\nThread(target=degrade).start()", 3),
        (f"class Test:\n    def go(self): {CHANGE}\nwait()\nTest().go()", 2),
        (f"def degrade(): {CHANGE}\nsteps = [(5, degrade)]\nwait()\nrun(steps)", 1),
        (f"@(lambda f: lambda: f())\ndef degrade(): {CHANGE}\nwait()\ndegrade()", 2),
        (f"degrade = lambda: {CHANGE}\nwait()\ndegrade()", 1),
        ("for loss in 0, 50:\n    done.config = done\n    done.config(loss=loss)\n    wait()", 3),
        (f"for n in range(9):\n    wait()\n    if n == 5: {CHANGE}", 3),
        (f"while True:\n    wait()\n    if ready(): break\n{CHANGE}", 4),
        (f"wait()\nif failed(): net.stop(); exit()\n{CHANGE}", 3),
        (f"wait()\nserver.stop()\n{CHANGE}", 3),
        (f"try:\n    wait()\n    {CHANGE}\nfinally:\n    net.stop()", 3),
        (f"{ARGUMENTS % True}wait()\nif args.fail: {CHANGE}", 4),
        (f"fail = False\nwait()\nfail = ask()\nif fail: {CHANGE}", 4),
        (f"import threading\nthreading.Timer(60, lambda: {CHANGE}).start()\nwait()", 2),
        (
            f"{SCHEDULER}s.enter(9, 1, lambda: {CHANGE})\ns.run()",
            3,
        ),
    ],
)
def test_a_later_change_is_found(find, text, line):
    assert find(text) == f"mine.py: line {line}"


def test_a_change_is_found_in_a_module_of_the_script(find):
    assert find("import faults\nwait()\nfaults.cut(net)") == "faults.py: line 2"


@pytest.mark.parametrize(
    "text",
    [
        "wait()\nnet.pingAll()\nnet.iperf()\nCLI(net)",
        "wait()\nh1.cmd('tc -s qdisc show dev h1-eth0 | grep netem; ip link; sh show.sh')",
        "done.config = done\ndone.config(loss=50)\nwait()",
        f"def main():\n    done('{TC}')\n    wait()\nmain()",
        f"command = '{TC}'\nwait()\nprint(command)\ncommand = 'ping h2'\nh1.cmd(command)",
        f"wait()\nCLI(net)\n{CHANGE}",
        f"wait()\ninput('Enter')\n{CHANGE}",
        f"def trial():\n    wait()\n    net.stop()\ntrial()\n{CHANGE}",
        f"def finish(net):\n    net.stop()\nwait()\nfinish(net)\n{CHANGE}",
        f"for n in 1, 2:\n    done('{TC}')\n    wait()\n    net.stop()",
        f"wait()\ndef unused():\n    {CHANGE}",
        f"wait()\n'''{TC}'''\nprint('Try {TC}')  # {CHANGE}",
        "wait()\nlabel.config(text='done')\nh1.cmd('ifconfig h1-eth0 10.0.0.1 up')",
        "wait()\nlog.write(f'route delay: {model(sample).detach()}')",
        f"if done:\n    wait()\nelse:\n    {CHANGE}",
        f"{ARGUMENTS % False}wait()\nif args.fail: {CHANGE}",
        f"LOSS = 0\ndef main():\n    wait()\n    if LOSS > 0: {CHANGE}\nmain()",
        f"try:\n    while True: wait()\nfinally:\n    h1.cmd('{TC}')",
        f"try:\n    wait()\nexcept KeyboardInterrupt:\n    {CHANGE}",
        f"def start():\n    {CHANGE}\nwait()\nThread(target=print).start()",
    ],
)
def test_a_script_that_only_waits_or_measures_has_no_change(find, text):
    assert find(text) == ""
