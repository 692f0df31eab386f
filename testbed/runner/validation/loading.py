"""Decides which experiments of a validation are emulated, which are simulated and which are left
out, and loads them with the user's settings.

A quick validation *borrows* experiments from a longer one for a named claim that would have none.
"""

import warnings
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from functools import partial

from agents.options import suggest_names
from testbed import experiment, spelling
from testbed.analysis.queries.same_records import VIRTUAL_TIME_TWIN_EXPERIMENT
from testbed.claims.limits import cases
from testbed.claims.rules import three_levels
from testbed.errors import Notice, PluginWarning, UsageError
from testbed.experiment import Cell, Experiment, file_reader, setting_values
from testbed.experiment.experiment_file import Document
from testbed.experiment.programs import catalog as programs
from testbed.experiment.settings import Grid
from testbed.runner import simulation
from testbed.runner.validation import clocks, missing_sizes
from testbed.summary.conditions.hierarchy_line import describe_hierarchies
from testbed.summary.notes import list_texts
from testbed.verdicts.claim import Claim
from topologies.file_reader_hook import OTHER_DRAWS

_ANY = "any"
"""Stands for a variant that runs every experiment on hosts, in real time."""

_EFFORT = ("repeats", "rounds", "clock", "round_s", "concurrent", "datagrams_per_s", "agents")
"""The settings that say how many runs are made and at what pace, but not of what."""

_SEQUENTIAL = ("1", "auto")
"""The values of `concurrent` with which runs on bursty links do not overlap."""


class ExperimentLoader:
    """The experiments that some claims register. The arguments are those of `plans.make`."""

    def __init__(
        self,
        claims: Sequence[Claim],
        variant: str,
        settings: Sequence[str],
        replacements: Mapping[str, str],
        *,
        hosts: bool,
        named: bool,
    ) -> None:
        self.claims, self.variant = claims, variant
        self.settings, self.replacements = settings, replacements
        self._has_hosts = hosts
        self._keys = [*map(_get_setting_key, settings)]
        self._registered = [*dict.fromkeys(name for claim in claims for name in claim.experiments)]
        self.unmodelled = next((key for key in self._keys if key not in _EFFORT), "")
        self.has_chosen_runs = "repeats" in self._keys or "rounds" in self._keys
        self._check_limits_are_unchanged()
        self.errors = self._explain_fixed_experiments()
        """Why experiments cannot run, by their names. Loading may add more."""
        names = [name for name in self._registered if name not in self.errors]
        self.documents = {name: file_reader.read(name, variant) for name in names}
        # By default, only a named claim can lack experiments.
        judges_all = named or variant == "default"
        self.variant_of = _choose_variants(claims, self.documents, variant, judges_all)
        self.has_program = any(map(programs.find, replacements.values()))
        self.on_hosts = [*filter(self._is_meant_for_hosts, names)] if hosts else []
        self._simulated = [*filter(self._is_simulated, names)]

    @property
    def left_out(self) -> tuple[str, ...]:
        """The experiments that only other variants have, and those with an error."""
        running = {*self.on_hosts, *self._simulated} - self.errors.keys()
        return tuple(name for name in self._registered if name not in running)

    def check_replaced_protocols(self) -> None:
        """Raises `UsageError` if the user replaces a protocol that this validation does not run."""
        running = set[str]().union(*map(self._find_protocols, [*self.on_hosts, *self._simulated]))
        for old in (old for old in self.replacements if old not in running):
            if not running and three_levels.SCALING in self.errors:
                raise UsageError(f"{three_levels.CLAIM}: {self.errors[three_levels.SCALING]}")
            if any(old in self._find_protocols(name) for name in self.documents):
                full = spelling.choose_spelling("--full", 'variant="full"')
                raise UsageError(f"{old}: only a longer validation runs it; use {full}")
            raise UsageError(
                f"{old}: no claim is about this protocol; {suggest_names(old, running)}"
            )

    def load_for_hosts(self) -> Iterator[tuple[str, Experiment]]:
        """Yields the experiments that run on hosts, with their names."""
        for name in self.on_hosts:
            try:
                loaded = self._load_with_enough_sizes(name)
            except UsageError as error:
                if not self._is_borrowed(name):
                    raise
                self._leave_out(name, error)
                continue
            if name == VIRTUAL_TIME_TWIN_EXPERIMENT and not clocks.is_comparable(loaded):
                continue
            try:
                yield name, loaded if self.has_program else experiment.installed(loaded)
            except UsageError as error:  # this machine has no program of the experiment
                self._leave_out(name, error)

    def load_simulated(self) -> Iterator[Experiment]:
        """Yields the experiments that are only simulated."""
        for name in self._simulated:
            # There are no records of hosts to compare it with.
            if name == VIRTUAL_TIME_TWIN_EXPERIMENT:
                continue
            try:
                yield simulation.without_programs(self._load_with_enough_sizes(name))
            except UsageError as error:
                if self._has_hosts and not self._is_borrowed(name):
                    raise
                self._leave_out(name, error)

    def load(self, name: str, more: Sequence[str] = ()) -> Experiment:
        """Loads an experiment with `more` settings, without the protocols that no claim needs."""
        loaded = experiment.load(
            name,
            variant=self.variant,
            settings=[*self.settings, *more],
            replacements=self.replacements,
            reread=False,
        )
        of_user = ((cell.topology, cell.graph(), None) for cell in loaded.cells if cell.network)
        drawn = sorted({cell.topology for cell in loaded.cells if OTHER_DRAWS in cell.left_out})
        remarks = (f"ignored in {topology}: {OTHER_DRAWS}" for topology in drawn)
        for line in (*list_texts(describe_hierarchies(of_user)), *remarks):
            warnings.warn(line, Notice, stacklevel=1)
        needed = self._find_protocols(name)
        used, spare = (
            {programs.load(self.replacements.get(old, old)).name for old in names}
            for names in (needed, {*self.documents[name].names("protocol")} - needed)
        )
        cells = tuple(cell for cell in loaded.cells if cell.protocol not in spare - used)
        cells = cells or loaded.cells  # the user may have asked for others
        return replace(loaded, cells=tuple(map(_allow_shared_faults, cells)))

    def _load_with_enough_sizes(self, name: str) -> Experiment:
        document = self.documents[name]
        shipped = setting_values.as_list(document.grid.get("nodes", Grid().nodes))
        loaded = missing_sizes.load_with_enough_sizes(
            partial(self.load, name), shipped, self.claims, self._keys
        )
        return missing_sizes.pool_runs(loaded, document, self.claims, self._keys, self.replacements)

    def _check_limits_are_unchanged(self) -> None:
        """Raises `UsageError` if the user changes what the limits' fixed predictions are about.
        Warns that a variant does not apply to them."""
        if all(claim.id != cases.ID for claim in self.claims):
            return
        key = self.unmodelled
        for name, setting in zip(self._keys, self.settings, strict=True):
            # Overlapping runs share a link's bursts, which then end sooner.
            if name == "concurrent" and setting.partition("=")[2].strip(" \"'") not in _SEQUENTIAL:
                key = setting
        if key or self.replacements:
            change = f"the setting {key}" if key else spelling.spell_option("replace")
            raise UsageError(
                f"{cases.ID}: its predictions are for fixed conditions, so it does not accept "
                f"{change}; remove it, or run one of its experiments, such as "
                f"{cases.LIMITS[0].experiments[0]}"
            )
        if self.variant != "default":
            option = spelling.choose_spelling(f"--{self.variant}", f'variant="{self.variant}"')
            warnings.warn(
                f"{cases.ID}: {option} does not change its sizes or its numbers of runs; "
                "to choose the runs, set repeats and rounds",
                Notice,
                stacklevel=1,
            )

    def _explain_fixed_experiments(self) -> dict[str, str]:
        """Returns, by name, why an experiment is left out if it cannot take the user's settings or
        replaced protocols."""
        if not (self.unmodelled or self.replacements):
            return {}
        key = self.unmodelled
        change = f"the setting {key}" if key else spelling.spell_option("replace")
        because = f"the runs on three levels have fixed settings, so they are skipped with {change}"
        errors = {name: because for name in three_levels.EXPERIMENTS if name in self._registered}
        if three_levels.SCALING in errors:
            errors[three_levels.SCALING] += (
                "; instead, validate C1, C11 and C12 with "
                f"{spelling.spell_setting('topology', 'hierarchy')}"
            )
        return errors

    def _is_meant_for_hosts(self, name: str) -> bool:
        return self.variant_of[name] in (*self.documents[name].variants, _ANY)

    def _is_simulated(self, name: str) -> bool:
        if name in self.on_hosts or self.has_program:  # no simulator runs a program
            return False
        is_listed = self.variant_of[name] in self.documents[name].simulated
        return is_listed or self._is_meant_for_hosts(name)

    def _is_borrowed(self, name: str) -> bool:
        return self.variant == "quick" and self.variant_of[name] != self.variant

    def _find_protocols(self, name: str) -> set[str]:
        """Returns the protocols of an experiment that some claim needs."""
        shipped = self.documents[name].names("protocol")
        users = [claim for claim in self.claims if name in claim.experiments]
        return {protocol for claim in users for protocol in claim.protocols.get(name, shipped)}

    def _leave_out(self, name: str, error: UsageError) -> None:
        warnings.warn(f"{error}; {name} is skipped", PluginWarning, stacklevel=3)
        self.errors[name] = str(error)


def _choose_variants(
    wanted: Sequence[Claim], read: Mapping[str, Document], variant: str, judges_all: bool
) -> dict[str, str]:
    """Returns, for each experiment, the variant that decides whether and where it runs. With
    `judges_all`, a claim without runs in `variant` falls back to the variant "default", or else
    runs all its experiments."""
    chosen = dict.fromkeys(read, variant)
    for longer in ("default", _ANY) if judges_all else ():
        known = {n for n, each in read.items() if chosen[n] in (*each.variants, *each.simulated)}
        unserved = (claim for claim in wanted if known.isdisjoint(claim.experiments))
        chosen |= {n: longer for claim in unserved for n in claim.experiments if n in read}
    return chosen


def _get_setting_key(setting: str) -> str:
    """Returns the key of a setting without its table: `repeats` for `run.repeats=10`."""
    return setting.partition("=")[0].strip().removeprefix("run.").removeprefix("grid.")


def _allow_shared_faults(cell: Cell) -> Cell:
    """Lets the runs of a cell share their faults if it has the shipped push without an overlay. Its
    targets are uniform, so its times do not depend on which hosts die."""
    is_harmless = cell.protocol_source == "push" and not cell.overlay
    return replace(cell, may_share_faults=True) if cell.faults and is_harmless else cell
