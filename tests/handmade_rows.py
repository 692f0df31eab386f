"""Summary rows that a test writes by hand."""

from __future__ import annotations

from typing import Any

from testbed.records.tables import CELL


class HandmadeRow(dict[str, Any]):
    """A row whose `settings` follow from its fields, also after `row | {"fan_out": 2}`, unless the
    test gives them."""

    def __init__(self, fields: dict[str, Any]) -> None:
        self._fields = fields
        settings = {name: fields.get(name) for name in CELL if name != "options"}
        settings |= (fields.get("options") or {}) | fields.get("fault_settings", {})
        for name, value in fields.get("parameters", {}).items():
            settings[name if settings.get(name) is None else f"topology.{name}"] = value
        given = {name: value for name, value in settings.items() if value is not None}
        super().__init__({"settings": given} | fields)

    def __or__(self, other: Any) -> HandmadeRow:
        fields = {key: self[key] for key in self if key != "settings" or key in self._fields}
        return HandmadeRow(fields | other)
