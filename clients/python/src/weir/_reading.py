"""Reading and following a stream, at whichever node serves."""

import asyncio
import threading
import time
from collections.abc import AsyncIterator, Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import grpc

from ._entry import Entry, entry_of
from ._errors import Unavailable
from ._nodes import Node, Nodes, pauses
from .v1 import streams_pb2, types_pb2

Open = Callable[[Node, types_pb2.EntryId | None, int], Any]
"""Starts a call behind an id, after so many entries have been received."""


class Entries:
    """Entries for one `for` or `async for`. If a node fails, they go on at another, without gap or repeat."""

    def __init__(self, nodes: Nodes, start: Open, after: types_pb2.EntryId | None, limit: int | None) -> None:
        self._nodes = nodes
        self._start = start
        self._after = after
        self._limit = limit
        self._count = 0
        self._call: Any = None
        self._closed = threading.Event()

    def close(self) -> None:
        """Ends the loop. Another thread may call it."""
        self._closed.set()
        if self._call is not None:
            self._call.cancel()

    def __iter__(self) -> Iterator[Entry]:
        try:
            for page in self._pages():
                yield from page
        finally:
            self.close()

    async def __aiter__(self) -> AsyncIterator[Entry]:
        # A follower waits without end, so it must not take a thread of the loop's own executor.
        executor = ThreadPoolExecutor(1, "weir-reader")
        pages = self._pages()
        try:
            while (page := await asyncio.wrap_future(executor.submit(lambda: next(pages, None)))) is not None:
                for entry in page:
                    yield entry
        finally:
            self.close()
            executor.shutdown(wait=False)

    def _pages(self) -> Iterator[list[Entry]]:
        failing_since = None
        for pause in pauses():
            node = self._nodes.current
            try:
                for page in self._pages_at(node):
                    failing_since = None
                    yield page
                return
            except grpc.RpcError as failure:
                if self._closed.is_set():
                    return
                error = self._nodes.note_failure(node, failure)
            if not error.is_temporary:
                raise error
            failing_since = failing_since or time.monotonic()
            if time.monotonic() - failing_since > self._nodes.timeout:
                raise Unavailable.after(error, "no node has served the read in time")
            self._closed.wait(pause)

    def _pages_at(self, node: Node) -> Iterator[list[Entry]]:
        if self._count == self._limit:
            return
        self._call = self._start(node, self._after, self._count)
        if self._closed.is_set():
            self._call.cancel()
        self._nodes.note_cluster(self._call.initial_metadata())
        for response in self._call:
            if isinstance(response, streams_pb2.TailResponse):
                self._after = response.after
            elif response.entries:
                self._after = response.entries[-1].id
            self._count += len(response.entries)
            yield [entry_of(entry) for entry in response.entries]
