"""The plots as matplotlib figures for a Python program, which restyles and saves them itself.

pyplot is not used, so the program's backend stays as it is.
"""

from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace
from functools import partial
from io import BytesIO
from typing import Any

from matplotlib.axes import Axes
from matplotlib.figure import Figure
from matplotlib.text import Text

from agents.options import suggest_names
from testbed import claims
from testbed.errors import UsageError
from testbed.records.tables import RunTables
from testbed.reports import plots
from testbed.reports.plots.style import fonts, image_files, text_fitting, theme
from testbed.reports.plots.view import OVERVIEW, View
from testbed.verdicts.verdict import Verdict


def list_figure_names(
    tables: Sequence[RunTables], verdicts: Sequence[Verdict], view: View | None = None
) -> list[str]:
    """Returns the names of the figures for which the runs have data, the main one first."""
    return sort_plot_names(_draw_figures(tables, (), view), tables, verdicts)


def sort_plot_names(
    found: Iterable[str], tables: Sequence[RunTables], verdicts: Sequence[Verdict]
) -> list[str]:
    """Sorts names of plots: the general one, the experiment's own, those of its claims, others."""
    experiments = [each.manifest["experiment"] for each in tables]
    own = tuple(each["name"] for each in experiments)
    judged = {row.plot for row in verdicts}
    about = {claim for each in experiments for claim in each.get("claims", ())}
    of_claims = tuple(name for name, plot in plots.every().items() if about & {*plot.CLAIMS})
    return sorted(
        found,
        key=lambda name: (
            name != OVERVIEW,
            name != "choice",
            not name.startswith(own),
            name not in judged,
            not name.startswith(of_claims),
            name,
        ),
    )


def draw_first_fitting(
    candidates: Sequence[str],
    tables: Sequence[RunTables],
    ax: Any,
    fitting: Callable[[], Sequence[str]],
    view: View,
    size: str,
) -> Figure:
    """Draws the first of the `candidates` that fits the runs and the axes. Raises the `UsageError`
    of the first plot if none does."""
    errors = []
    for name in candidates:
        try:
            return draw(name, tables, ax, fitting, view, size)
        except UsageError as error:
            errors.append(error)
    raise errors[0] if errors else UsageError("no plot fits these runs; choose a metric with y=")


def draw(
    name: str,
    tables: Sequence[RunTables],
    ax: Any,
    fitting: Callable[[], Sequence[str]],
    view: View | None = None,
    size: str = "",
) -> Figure:
    """Draws the named plot, into the axes `ax` if given, and returns its figure. `fitting` returns
    the names that an error message suggests. Raises `UsageError`."""
    # A plot of several figures adds an ending to its name.
    plot = max((each for each in plots.names() if name.startswith(each)), key=len, default=None)
    given = [] if ax is None else [*getattr(ax, "flat", ax)] if isinstance(ax, Iterable) else [ax]
    if not all(isinstance(each, Axes) for each in given):
        raise UsageError(f"ax={ax!r:.60}: expected axes, as returned by plt.subplots()")
    view = replace(view or View(), panels=len(given))
    with theme.collect_canvases() as made, theme.use_size(size):
        figures = _draw_figures(tables, [plot], view) if plot else {}
    if name not in figures:
        raise UsageError(f"no plot {name!r} for these runs; {suggest_names(name, fitting())}")
    figure = figures[name]
    if ax is None:
        image_files.use_unicode_powers(figure.axes)
        fonts.add_fallback_fonts(figure)
        # A notebook shows figures only after pyplot was used, unless they can show themselves.
        vars(figure)["_repr_png_"] = partial(render_png, figure)
        return figure
    if figure not in made:
        raise UsageError(f"plot {name} creates its own figure; omit ax")
    if len(given) != (panels := len(made[figure])):
        raise UsageError(
            f"ax: plot {name} has {panels} panel{'s' if panels > 1 else ''}, not {len(given)}; "
            f"pass the axes of plt.subplots(1, {panels}), or omit ax"
        )
    of_user = _find_texts_with_dollars(given)
    with theme.collect_canvases({[*made].index(figure): given}), theme.use_size(theme.USER_AXES):
        beside = _draw_figures(tables, [str(plot)], view)[name]
    for legend in beside.legends:
        labels = [text.get_text() for text in legend.get_texts()]
        text_fitting.add_legend_above_axes(
            given[0], [*zip(legend.legend_handles, labels, strict=True)]
        )
    image_files.use_unicode_powers(given)
    if view.title:  # above the legend and the panel's own title
        top = given[0].get_legend() or given[0].title
        place: Any = {"xycoords": (given[0], top), "textcoords": "offset points", "va": "bottom"}
        given[0].annotate(view.title, (0, 1), (0, 4), fontsize="large", **place)
    for text, _ in _find_texts_with_dollars(given) - of_user:
        text.set_parse_math(False)
    root = given[0].figure
    while not isinstance(root, Figure):  # a subfigure
        root = root.figure
    return root


def _find_texts_with_dollars(given: Sequence[Axes]) -> set[tuple[Text, str]]:
    """Returns the texts with a `$`, which matplotlib may read as formulas, except its own tick
    numbers. A user's axes make their titles and ticks outside our style, and so do the axes that
    share their ticks."""
    texts: list[Text] = []
    for axes in given:
        for sibling in axes.get_shared_x_axes().get_siblings(axes):
            texts += sibling.get_xticklabels()
        for sibling in axes.get_shared_y_axes().get_siblings(axes):
            texts += sibling.get_yticklabels()
        texts += axes.findobj(Text)
    pairs = ((text, text.get_text()) for text in texts)
    return {(text, words) for text, words in pairs if "$" in words and "\\mathdefault" not in words}


def _draw_figures(
    tables: Sequence[RunTables], chosen: Sequence[str], view: View | None = None
) -> dict[str, Figure]:
    # A validation has many experiments. Each plot shows only those of its own claims.
    several = len({each.manifest["experiment"]["name"] for each in tables}) > 1
    several &= not (view and view.has_every_experiment)
    return {
        plot.name + ending: figure
        for plot in plots.sketches(
            tables, chosen, claims.experiments(tables) if several else None, view
        )
        for ending, figure in plot.figures.items()
    }


def render_png(figure: Figure) -> bytes:
    file = BytesIO()
    with fonts.hide_glyph_warnings():
        figure.savefig(file, format="png")
    return file.getvalue()
