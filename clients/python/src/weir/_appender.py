"""Sends concurrent appends in batches.

A batch gets one attempt. An append that has no id after it goes on alone, which is safe because it has a request id. So
each gets its own retries and its own error.
"""

import asyncio
import threading
from collections import deque
from collections.abc import Callable
from concurrent.futures import Future
from contextlib import suppress
from dataclasses import dataclass
from typing import Any

from ._entry import id_of
from ._errors import Error, identified_by
from ._nodes import Attempts, Node, Nodes, log
from .v1 import streams_pb2

# One batch is prepared while the other one is at the node. More would only make them smaller.
_SENDERS_MAX = 2
_BATCH_APPENDS = 512
# A larger append goes alone, since it would gain little and hold up the others.
_APPEND_BYTES = 2048


@dataclass(slots=True)
class _Append:
    request: streams_pb2.AppendRequest
    id: str | None = None
    may_have_happened: bool = False


class Appender:
    def __init__(self, nodes: Nodes) -> None:
        self._nodes = nodes
        # For each event loop, the appends of its current turn. Only that loop's thread uses them.
        self._turns: dict[asyncio.AbstractEventLoop, list[tuple[_Append, asyncio.Future[None]]]] = {}
        # Guards all that follows.
        self._lock = threading.Lock()
        self._callers_count = 0
        self._senders_count = 0
        self._waiting: deque[tuple[list[_Append], Callable[[], object]]] = deque()

    def append(self, request: streams_pb2.AppendRequest) -> str:
        append = _Append(request)
        with self._lock:
            self._callers_count += 1
            is_lone = self._callers_count == 1
        try:
            if not is_lone and request.ByteSize() <= _APPEND_BYTES:
                tried: Future[None] = Future()
                self._submit([append], lambda: tried.set_result(None))
                tried.result()
            return append.id or self._send_alone(append)
        finally:
            with self._lock:
                self._callers_count -= 1

    async def append_async(self, request: streams_pb2.AppendRequest) -> str:
        append = _Append(request)
        if request.ByteSize() <= _APPEND_BYTES:
            loop = asyncio.get_running_loop()
            turn = self._turns.setdefault(loop, [])
            if not turn:
                loop.call_soon(self._end_turn, loop)
            tried = loop.create_future()
            turn.append((append, tried))
            await tried
        return append.id or await asyncio.to_thread(self._send_alone, append)

    def _end_turn(self, loop: asyncio.AbstractEventLoop) -> None:
        turn = self._turns.pop(loop)

        def wake() -> None:
            for _, tried in turn:
                if not tried.cancelled():
                    tried.set_result(None)

        def wake_from_thread() -> None:
            # The loop may have been closed.
            with suppress(RuntimeError):
                loop.call_soon_threadsafe(wake)

        self._submit([append for append, _ in turn], wake_from_thread)

    def _submit(self, appends: list[_Append], on_tried: Callable[[], object]) -> None:
        with self._lock:
            self._waiting.append((appends, on_tried))
            if self._senders_count == _SENDERS_MAX:
                return
            self._senders_count += 1
        try:
            threading.Thread(target=self._send_waiting, name="weir-append", daemon=True).start()
        except RuntimeError:
            # No thread can start while the interpreter exits.
            self._send_waiting()

    def _send_waiting(self) -> None:
        while True:
            with self._lock:
                taken = self._waiting
                self._waiting = deque()
                if not taken:
                    self._senders_count -= 1
                    return
            appends = [append for some, _ in taken for append in some]
            for first in range(0, len(appends), _BATCH_APPENDS):
                batch = appends[first : first + _BATCH_APPENDS]
                try:
                    self._send_batch(batch)
                except Exception:  # noqa: BLE001
                    # The callers wait for this thread. Each sends its append again, and gets its own error.
                    log.exception("a batch of appends has failed unexpectedly")
                    for append in batch:
                        append.may_have_happened = True
            for _, on_tried in taken:
                on_tried()

    def _send_batch(self, batch: list[_Append]) -> None:
        request = streams_pb2.AppendManyRequest(appends=[append.request for append in batch])
        attempts = Attempts(may_retry=False)
        try:
            response = self._nodes.call(_append_many, request, repeatable=True, attempts=attempts)
        except ValueError:
            # The client is closed, which each append learns by itself.
            return
        except Error as error:
            # A node that stops may send results before its refusal, which says nothing about them.
            for append in batch:
                append.may_have_happened = attempts.may_have_happened or error.reason == "STOPPING"
            return
        for append, result in zip(batch, response.results, strict=True):
            if result.HasField("appended"):
                append.id = id_of(result.appended.id)
            else:
                append.may_have_happened = result.failure.metadata.get("outcome") != "NONE"

    def _send_alone(self, append: _Append) -> str:
        request = append.request
        attempts = Attempts(may_have_happened=append.may_have_happened)
        with identified_by(producer=request.producer, request_id=request.request_id):
            return id_of(self._nodes.call(lambda node: node.streams.Append, request, repeatable=True, attempts=attempts).id)


def _append_many(node: Node) -> Any:  # noqa: ANN401
    """With one request it has one response, and grpcio needs no thread for a unary call."""
    serialize = streams_pb2.AppendManyRequest.SerializeToString
    return node.channel.unary_unary("/weir.v1.Streams/AppendMany", serialize, streams_pb2.AppendManyResponse.FromString)
