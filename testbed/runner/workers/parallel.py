"""Processes a sequence of tasks on several CPU cores, and yields the results in its order.

The sequence comes in chunks, and each chunk gets a forked process. The work may stop early in a
chunk, for example because a checkpoint is due. The rest is then divided into chunks of that length.
"""

from collections.abc import Callable, Generator, Iterator, Sequence
from dataclasses import dataclass
from functools import partial
from itertools import islice

from testbed.child_process import suppress_failures
from testbed.errors import TestbedError
from testbed.runner.workers.process_pool import Workers

AHEAD = 3
"""Chunks for each process that may begin before the first one is done. More would keep processors
busier beside a slow chunk, but their results take memory, and an interruption loses them."""


@dataclass(eq=False)
class _Chunk[Item, Result]:
    items: Sequence[Item]
    has_begun: bool = False
    result: Result | None = None


class OrderedWork[Item, Result]:
    """Chunks that are still to be done."""

    def __init__(self, chunks: Iterator[Sequence[Item]]) -> None:
        self._later = chunks
        self._next: list[_Chunk[Item, Result]] = []

    def run_here(self, work: Callable[[Sequence[Item]], tuple[int, Result]]) -> Iterator[Result]:
        """Yields the result of each remaining chunk, computed in this process. `work` returns how
        many items it has done, and their result."""
        while self._peek_chunks(1):
            self._store_result(self._next[0], *work(self._next[0].items))
            yield from self._pop_finished_results()

    def run_forked(
        self, work: Callable[[Sequence[Item]], tuple[int, Result]], processes: int
    ) -> Generator[Result]:
        """Yields the results of the chunks in order, computed in forked processes. Stops if one
        fails or cannot start, and leaves the rest to `run_here`. Close the generator to end the
        processes."""

        def work_on(chunk: _Chunk[Item, Result]) -> tuple[int, Result]:
            return suppress_failures(partial(work, chunk.items))()

        try:
            with Workers(work_on, grace_s=0) as workers:
                while window := self._peek_chunks(AHEAD * processes):
                    waiting = [chunk for chunk in window if not chunk.has_begun]
                    try:
                        for chunk in waiting[: processes - len(workers)]:
                            workers.start(chunk)
                            chunk.has_begun = True
                        results = [*workers.collect_results()] if window[0].result is None else []
                    except OSError, TestbedError:
                        return
                    for result in results:
                        self._store_result(result.task, *result.value)
                    if not results:
                        yield from self._pop_finished_results()
        finally:
            self._next = [_Chunk(chunk.items) for chunk in self._next]

    def _peek_chunks(self, count: int) -> list[_Chunk[Item, Result]]:
        """Returns up to `count` chunks from the front of the queue, without removing them."""
        self._next += map(_Chunk, islice(self._later, max(0, count - len(self._next))))
        return self._next[:count]

    def _store_result(self, chunk: _Chunk[Item, Result], done: int, result: Result) -> None:
        """Stores the result of a chunk's first `done` items, and divides its other items into
        chunks of that length."""
        place, items = self._next.index(chunk), chunk.items
        self._next[place : place + 1] = [
            _Chunk(items[:done], has_begun=True, result=result),
            *(_Chunk(items[first : first + done]) for first in range(done, len(items), done)),
        ]

    def _pop_finished_results(self) -> Iterator[Result]:
        while self._next and (result := self._next[0].result) is not None:
            del self._next[0]
            yield result
