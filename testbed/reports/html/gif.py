"""Exports replays of multicasts as an animated GIF for slides and web pages.

It shows the first two epidemics of a run beside each other on one clock: the network as on the
page, and below it how many hosts have the multicast.
"""

import io
from collections.abc import Sequence
from pathlib import Path

import matplotlib
from PIL import Image, ImageDraw, ImageFont

from testbed.records.schema_checks import RunError
from testbed.reports.html import network_layout
from testbed.reports.html.content import Content
from testbed.reports.html.replays import Replay

WIDE, HIGH = 1280, 720
FINE = 2
"""Frames are drawn this many times larger, so that circles become round."""
FRAMES, FRAME_MS, END_MS = 60, 100, 2500
SHADES = ("#440154", "#46327e", "#365c8d", "#277f8e", "#1fa187", "#4ac16d", "#a0da39", "#fde725")
"""The same as in `page.css`."""
PAPER, INK, LINE, TINT, LINK, CALLS = "white", "#1a1a1a", "#8a8f98", "#f4f5f7", "#00578a", "#d55e00"
CALL = 0.08
"""The way of a first copy is drawn for this share of the time."""
HEAD, CURVE = 70, 190
"""Heights of the headline and of the curve."""


def render_gif(said: Content) -> bytes:
    """Returns the animated GIF of a run. Raises `RunError` if it has no epidemic that can be
    played."""
    shown = [each for each in said.epidemics if each.epidemic.last][:2]
    if not shown:
        raise RunError(f"{said.name}: nothing to animate; no run spread a multicast over time")
    last = max(each.epidemic.last for each in shown)
    frames = [
        _draw_frame(said._answer.title, shown, last, last * n / FRAMES) for n in range(FRAMES + 1)
    ]
    # One palette for all frames, from two that have all colours together.
    both = Image.new("RGB", (WIDE, 2 * HIGH))
    both.paste(frames[FRAMES // 2])
    both.paste(frames[-1], (0, HIGH))
    palette = both.quantize(64, Image.Quantize.MAXCOVERAGE)
    packed = [frame.quantize(palette=palette, dither=Image.Dither.NONE) for frame in frames]
    times = [FRAME_MS] * FRAMES + [END_MS]
    file = io.BytesIO()
    packed[0].save(
        file, "gif", save_all=True, append_images=packed[1:], duration=times, loop=0, optimize=False
    )
    return file.getvalue()


def _draw_frame(headline: str, shown: Sequence[Replay], last: float, now: float) -> Image.Image:
    image = Image.new("RGB", (WIDE * FINE, HIGH * FINE), PAPER)
    draw = ImageDraw.Draw(image)
    draw.text((24 * FINE, 20 * FINE), headline, INK, _fit_font(headline, 24, WIDE - 48))
    column = WIDE / len(shown)
    most = max((link.packets for each in shown for link in each.epidemic.links), default=0) or 1
    for place, each in enumerate(shown):
        _draw_epidemic(draw, each, place * column, column, last, now, most)
    return image.resize((WIDE, HIGH), Image.Resampling.LANCZOS)


def _fit_font(text: str, size: float, room: float) -> ImageFont.FreeTypeFont:
    """Returns the font of the plots at this size, or smaller if the text would be wider than
    `room`."""
    file = str(Path(matplotlib.get_data_path()) / "fonts" / "ttf" / "DejaVuSans.ttf")
    length = ImageFont.truetype(file, size * FINE).getlength(text)
    return ImageFont.truetype(file, size * FINE * min(1.0, room * FINE / length))


def _draw_epidemic(
    draw: ImageDraw.ImageDraw,
    each: Replay,
    left: float,
    width: float,
    last: float,
    now: float,
    most: int,
) -> None:
    it, places = each.epidemic, each.epidemic.layout
    room = HIGH - HEAD - CURVE - 110
    scale = min((width - 40) / network_layout.WIDTH, room / places.height)
    aside = left + (width - scale * network_layout.WIDTH) / 2

    def to_pixels(x: float, y: float) -> tuple[float, float]:
        return (aside + x * scale) * FINE, (HEAD + 40 + y * scale) * FINE

    for link in it.links:
        thick = places.thickest * (1 + 6 * sum(time <= now for time in link.times) / most) / 7
        ends = to_pixels(*places.routers[link.lower]), to_pixels(*places.routers[link.upper])
        draw.line(ends, CALLS if link is it.busiest else LINE, max(1, round(thick * FINE)))
    for block in places.blocks:
        draw.line(
            (
                to_pixels(*places.routers[block.router]),
                to_pixels(block.x + block.width / 2, block.y),
            ),
            LINE,
            2,
        )
        corner = to_pixels(block.x + block.width + 4, block.y + block.height + 4)
        draw.rectangle((*to_pixels(block.x - 4, block.y - 4), *corner), TINT, LINE)
    for name, (x, y) in places.routers.items():
        if r := places.discs.get(name):
            draw.ellipse((*to_pixels(x - r, y - r), *to_pixels(x + r, y + r)), TINT, LINE)
        else:
            draw.rectangle((*to_pixels(x - 9, y - 7), *to_pixels(x + 9, y + 7)), PAPER, INK, FINE)
    for time, parent, (x, y) in zip(it.times, it.parents, places.hosts, strict=True):
        has = time is not None and time <= now
        fill = SHADES[it.shade(time)] if has and time is not None else PAPER
        r = places.radius
        draw.ellipse((*to_pixels(x - r, y - r), *to_pixels(x + r, y + r)), fill, LINE, FINE)
        if has and time is not None and parent >= 0 and now - time < CALL * last and now < last:
            draw.line((to_pixels(*places.hosts[parent]), to_pixels(x, y)), CALLS, FINE)
    for partition in it.partitions:
        if any(begin <= now < end for begin, end in partition.periods):
            for x, y, wide, high in partition.frames:
                corners = (*to_pixels(x, y), *to_pixels(x + wide, y + high))
                draw.rectangle(corners, outline=CALLS, width=2 * FINE)
    have = sum(time <= now for time in it.curve)
    title = f"{each.name}: {have:,} of {it.nodes:,} hosts after {now:.1f} rounds"
    draw.text(((left + 24) * FINE, HEAD * FINE), title, INK, _fit_font(title, 22, width - 48))
    top, right = HIGH - CURVE - 20, left + width - 30
    steps = [(left + 30, float(top + CURVE))]
    for n, time in enumerate(time for time in it.curve if time <= now):
        x = left + 30 + (right - left - 30) * time / last
        steps += [(x, steps[-1][1]), (x, top + CURVE * (1 - (n + 1) / it.nodes))]
    steps.append((left + 30 + (right - left - 30) * now / last, steps[-1][1]))
    draw.line(
        ((left + 30) * FINE, (top + CURVE) * FINE, right * FINE, (top + CURVE) * FINE), LINE, FINE
    )
    draw.line([(x * FINE, y * FINE) for x, y in steps], LINK, 3 * FINE, joint="curve")
