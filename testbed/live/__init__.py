"""A network that a script, a test or the prompt controls while it runs.

Users see three classes. Each passes its work to an internal object, which the rest of this package
shares:

| Class | Module | Internal object |
|---|---|---|
| `Network` | `network` | `NetworkState`, with the `LinkImpairments` of its links |
| `Gossip` | `gossip` | `GossipState`, whose `RunController` starts and stops agents and runs |
| `Spread` | `spread` | `Rumor` |

`session` adapts the emulator's session to a running network, and `layout` finds that network's
subnets. `monitor` records events in a background thread, `changes` detects what the user changes,
and `packet_balance` detects unexpected packet loss.

`saving/` stores the recording as runs, and `prompt/` is the command line.
"""
