"""Reading and following a stream, at whichever node serves."""

import asyncio
import math
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from itertools import chain
from typing import Any

import grpc

from ._cursor import Cursor, EndedEarly, EntryType, Page
from ._entry import Entry
from ._iteration import AsyncLoop, BaseEntries, OnInvalid
from ._node import Connection, Node
from ._nodes import pauses
from ._transport import Transport
from ._watchdog import watchdog


class Entries(BaseEntries[EntryType]):
    """Entries for one `for` or `async for`. If a node fails, they go on at another, without gap or repeat."""

    def __init__(
        self, transport: Transport, cursor: Cursor, convert: Callable[[Entry], EntryType], on_invalid: OnInvalid | None = None
    ) -> None:
        super().__init__(cursor, convert, on_invalid)
        self._transport = transport
        self._call: Any = None
        self._closed = threading.Event()

    def _end_call(self) -> None:
        self._closed.set()
        if self._call is not None:
            self._call.cancel()

    def __iter__(self) -> Iterator[EntryType]:
        self._begin_loop()
        try:
            for item in chain.from_iterable(map(self._items_of, self._pages())):
                if callable(item):
                    item()
                else:
                    yield item
            self.close()
        finally:
            self._end_call()

    def __aiter__(self) -> AsyncLoop[EntryType]:
        self._begin_loop()
        # A follower waits without end, so it must not take a thread of the loop's own executor.
        executor = ThreadPoolExecutor(1, "weir-reader")
        pages = self._pages()
        return AsyncLoop(self, lambda: asyncio.wrap_future(executor.submit(next, pages, None)))

    def _pages(self) -> Iterator[Page]:
        # Failed calls share a deadline, and a response ends it.
        deadline = math.inf
        for pause in pauses():
            if self._cursor.is_done:
                return
            deadline = min(deadline, time.monotonic() + self._transport.timeout)
            node = self._transport.nodes.current
            try:
                with node.streaming() as connection:
                    for page in self._pages_on(node, connection, deadline):
                        deadline = math.inf
                        yield page
                self._cursor.check_end_of_call()
                return
            except (grpc.RpcError, EndedEarly) as failure:
                if self._closed.is_set():
                    return
                self._transport.nodes.check_retry_of_read(node, self._cursor.silence.error or failure, self._cursor.request_type, deadline - pause)
            self._closed.wait(pause)

    def _pages_on(self, node: Node, connection: Connection, deadline: float) -> Iterator[Page]:
        nodes = self._transport.nodes
        self._call = self._cursor.start(connection, nodes.metadata_for(node))
        if self._closed.is_set():
            self._call.cancel()
        silence = self._cursor.silence
        with watchdog.cancelling_at(deadline, silence, self._call.cancel):
            nodes.note_headers(node, self._call.initial_metadata())
        while True:
            with watchdog.cancelling_at(math.inf if self._cursor.is_endless else deadline, silence, self._call.cancel):
                response = next(self._call, None)
            if response is None:
                return
            nodes.note_served(self._cursor.request_type)
            yield self._cursor.take(response)
            deadline = time.monotonic() + nodes.timeout
            silence.begin_wait()
