"""Reading and following a stream, at whichever node serves."""

import asyncio
import threading
import time
from collections.abc import AsyncIterator, Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import grpc

from ._entry import Entry, entry_of, id_before, id_of
from ._errors import Error, Trimmed, Unavailable
from ._nodes import Node, Nodes, log, pauses
from .v1.streams_pb2 import RangeRequest, RangeResponse, TailRequest, TailResponse


class Entries:
    """Entries for one `for` or `async for`. If a node fails, they go on at another, without gap or repeat."""

    def __init__(
        self, nodes: Nodes, stream: str, request: RangeRequest | TailRequest, limit: int | None, raise_if_trimmed: bool
    ) -> None:
        self._nodes = nodes
        self._stream = stream
        # These two always describe the entries that are still to come.
        self._request = request
        self._limit = limit
        self._raise_if_trimmed = raise_if_trimmed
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
        if self._limit == 0:
            return
        if isinstance(self._request, TailRequest):
            self._call = node.streams.Tail(self._request, metadata=self._nodes.metadata)
        else:
            self._request.limit = self._limit or 0
            self._call = node.streams.Range(self._request, metadata=self._nodes.metadata)
        if self._closed.is_set():
            self._call.cancel()
        self._nodes.note_cluster(self._call.initial_metadata())
        for response in self._call:
            self._check(response)
            self._advance_past(response)
            yield [entry_of(entry) for entry in response.entries]

    def _check(self, response: RangeResponse | TailResponse) -> None:
        if self._request.filter and not response.HasField("examined"):
            raise Error("the node is too old for `where`", grpc.StatusCode.UNIMPLEMENTED, "NO_FILTERS")
        if response.HasField("trimmed_id"):
            trimmed_id = id_of(response.trimmed_id)
            message = f"entries of {self._stream} up to {trimmed_id} were trimmed before they were read"
            if self._raise_if_trimmed:
                raise Trimmed(message, grpc.StatusCode.OUT_OF_RANGE, "TRIMMED", {"trimmed_id": trimmed_id})
            log.warning("%s", message)

    def _advance_past(self, response: RangeResponse | TailResponse) -> None:
        if self._limit is not None:
            self._limit -= len(response.entries)
        if isinstance(response, TailResponse):
            last = response.after
        elif response.examined.HasField("last_id"):
            last = response.examined.last_id
        elif response.entries:
            last = response.entries[-1].id
        else:
            return
        if isinstance(self._request, RangeRequest) and self._request.reverse:
            self._request.end.CopyFrom(id_before(last))
        else:
            self._request.after.CopyFrom(last)
