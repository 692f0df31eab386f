"""A network that a script, a test or the prompt controls while it runs.

Users see three classes. Each passes its work to an internal object, which the rest of this package
shares:

| Class | Module | Internal object |
|---|---|---|
| `Network` | `network` | `NetworkState`, with the `LinkImpairments` of its links |
| `Gossip` | `gossip` | `GossipState`, whose `RunController` starts and stops agents and runs |
| `Spread` | `spread` | `Rumor` |

`session` adapts the emulator's session to a running network, and `layout` finds that network's
subnets. `changes` detects what the user changes, and `packet_balance` detects unexpected packet
loss.

`monitor` records counters and events in the objects of `measuring/`, `saving/` stores them as runs,
and `prompt/` is the command line.
"""
