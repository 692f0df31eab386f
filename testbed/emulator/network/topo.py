"""Mininet's Topo with routers, as users of IPMininet know it.

class Campus(Topo):
    def build(self):
        r1, r2 = self.addRouters("r1", "r2")
        self.addLinks((r1, r2, {"delay": "5ms"}), (r1, self.addHost("h1")))
"""

from typing import Any

import mininet.topo


class Topo(mininet.topo.Topo):
    """A topology. `Network(topo=...)` assigns addresses and routes to its hosts and routers."""

    def addRouter(self, name: str, **options: Any) -> str:
        """Adds a router; the options are those of `Network.addRouter`."""
        added: str = self.addNode(name, isRouter=True, **options)
        return added

    def addRouters(self, *routers: str | tuple[str, dict[str, Any]], **options: Any) -> list[str]:
        """Adds several routers: names, or pairs of a name and its own options."""
        pairs = [(each, {}) if isinstance(each, str) else each for each in routers]
        return [self.addRouter(name, **{**options, **own}) for name, own in pairs]

    def addLinks(self, *links: Any, **options: Any) -> list[Any]:
        """Adds several links: pairs of nodes, perhaps with the link's own options."""
        return [
            self.addLink(one, other, **{**options, **(own[0] if own else {})})
            for one, other, *own in links
        ]

    def hosts(self, sort: bool = True) -> list[str]:
        """Returns the names of all hosts, without routers."""
        return [name for name in super().hosts(sort) if not self._is_router(name)]

    def routers(self, sort: bool = True) -> list[str]:
        """Returns the names of all routers."""
        return [name for name in self.nodes(sort) if self._is_router(name)]

    def _is_router(self, name: str) -> bool:
        return bool(self.nodeInfo(name).get("isRouter"))
