"""Renders a template as a self-contained page, with its styles, script and images embedded.

All text is escaped, whatever its source. The page's own security policy forbids it to load
anything, and to run any script except its own.
"""

import base64
import hashlib
import io
import re
from functools import cache
from pathlib import Path
from typing import Any, NamedTuple

import jinja2

from testbed.records.schema_checks import RunError

TEMPLATES = Path(__file__).parent / "templates"

TURNING = re.compile("[\u202a-\u202e\u2066-\u2069]")
"""Characters that set the direction of the text after them. A name that has one would turn the rest
of its sentence round, so the page shows the character's number."""


class Picture(NamedTuple):
    """A plot inside a page."""

    source: str
    """A `data:` address."""
    width: int
    height: int
    title: str
    """The plot's description of itself; empty for plots of older versions."""


def render(template: str, folder: Path = TEMPLATES, **content: Any) -> str:
    """Renders a whole page from a template in `folder`. The page embeds the common script and
    styles, and the script and styles beside the template."""
    script, style = (
        "".join(file.read_text("utf-8") for file in (common, own) if file.exists())
        for common, own in (
            (TEMPLATES / f"page.{end}", (folder / template).with_suffix(f".{end}"))
            for end in ("js", "css")
        )
    )
    digest = base64.b64encode(hashlib.sha256(script.encode()).digest()).decode()
    own = {"script": script, "script_hash": f"sha256-{digest}", "style": style}
    return fill_template(template, folder, **own, **content)


def fill_template(template: str, folder: Path = TEMPLATES, **content: Any) -> str:
    """Renders a template in `folder`, which may use the templates in `templates/`. Characters that
    change the direction of text are escaped."""
    text = _get_environment(folder).get_template(template).render(**content)
    return TURNING.sub(lambda found: f"\\u{ord(found[0]):04x}", text)


def embed_picture(png: Path) -> Picture:
    """Converts a PNG plot to lossless WebP for a page, which halves its size. Raises `RunError`."""
    from PIL import Image

    packed = io.BytesIO()
    try:
        with Image.open(png) as image:
            # The default effort takes three times as long, for a tenth fewer bytes.
            image.convert("RGB").save(packed, "webp", lossless=True, method=1, quality=20)
            width, height = image.size
            title = str(image.info.get("Title", ""))
    except (OSError, SyntaxError, ValueError) as error:  # Pillow raises all three for a broken PNG
        problem = "is damaged or unreadable; redraw it with `testbed plot`"
        raise RunError(f"{png.name} {problem}") from error
    data = base64.b64encode(packed.getvalue()).decode()
    return Picture(f"data:image/webp;base64,{data}", width, height, title)


@cache
def _get_environment(folder: Path) -> jinja2.Environment:
    return jinja2.Environment(
        loader=jinja2.FileSystemLoader([folder, TEMPLATES]),
        autoescape=True,
        undefined=jinja2.StrictUndefined,
        trim_blocks=True,
        lstrip_blocks=True,
    )
