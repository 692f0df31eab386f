"""One lost message is no death, so a host waits for five rounds of silence. `dead` remembers what
it has reported, so that it reports each death once, and a return afterwards."""

from agents.api import Note
from agents.parts.membership_notes import FAILED, JOINED


def judge(self, k):
    notes = []
    for host, heard in self.heard.items():
        if k - heard > 5 and host not in self.dead:
            self.dead.add(host)
            notes.append(Note(FAILED, host))
        elif k - heard <= 5 and host in self.dead:
            self.dead.remove(host)
            notes.append(Note(JOINED, host))
    return notes
