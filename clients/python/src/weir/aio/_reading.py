"""Reading and following a stream on an event loop."""

import asyncio
import math
import time
from collections.abc import Awaitable, Callable
from contextlib import ExitStack
from typing import Any, TypeVar

import grpc

from .._cursor import Cursor, EntryType, Page, Response
from .._entry import Entry
from .._errors import Error
from .._iteration import AsyncLoop, BaseEntries, OnInvalid
from .._node import Node
from .._nodes import pauses
from ._tasks import result_of
from ._transport import Transport

_T = TypeVar("_T")


class Entries(BaseEntries[EntryType]):
    """Entries for one `async for`. If a node fails, they go on at another, without gap or repeat.

    The wait for an entry may be cancelled, as by `asyncio.wait_for(anext(iterator), 15)`. The next wait then goes on.
    """

    def __init__(
        self, transport: Transport, cursor: Cursor, convert: Callable[[Entry], EntryType], on_invalid: OnInvalid | None = None
    ) -> None:
        super().__init__(cursor, convert, on_invalid)
        self._transport = transport
        self._node: Node | None = None
        """The node of the open call; None before the first call."""
        self._call: Any = None
        self._timer: asyncio.TimerHandle | None = None
        self._resources = ExitStack()
        self._is_closed = False

    def _end_call(self) -> None:
        self._is_closed = True
        self._resources.close()

    def __aiter__(self) -> AsyncLoop[EntryType]:
        self._begin_loop()
        return AsyncLoop(self, self._next_page)

    async def _next_page(self) -> Page | None:
        """None if the read has ended."""
        response = await self._continue(self._node) if self._node else await self._begin()
        return self._cursor.take(response) if response else None

    async def _continue(self, node: Node) -> Response | None:
        self._cursor.silence.begin_wait()
        try:
            return await self._next_response(time.monotonic() + self._transport.timeout)
        except (grpc.RpcError, Error) as failure:
            await self._pause_after(node, failure, math.inf, next(pauses()))
        return await self._begin()

    async def _begin(self) -> Response | None:
        """Starts a call at a node that serves, and returns its first response. None if the read has ended."""
        session = self._transport.session
        async with (session.followers if self._cursor.is_endless else session.reads).turn() as deadline:
            for pause in pauses():
                if self._is_closed or self._cursor.is_done:
                    break
                self._node = node = session.nodes.current
                self._call = self._cursor.start(self._resources.enter_context(node.streaming()), session.nodes.metadata_for(node))
                self._resources.callback(self._call.cancel)
                try:
                    session.nodes.note_headers(node, await self._before(deadline, self._call.initial_metadata()))
                    response = await self._next_response(deadline)
                    session.nodes.note_served(self._cursor.request_type)
                    return response
                except (grpc.RpcError, Error) as failure:
                    await self._pause_after(node, failure, deadline, pause)
        return None

    async def _next_response(self, deadline: float) -> Response | None:
        response: Response | None = await self._before(math.inf if self._cursor.is_endless else deadline, self._call.read()) or None
        if not response:
            self._cursor.check_end_of_call()
        return response

    async def _before(self, deadline: float, operation: Awaitable[_T]) -> _T:
        """Cancels the call at the deadline, or if its silence is too long."""
        self._check_times(deadline)
        try:
            return await result_of(operation)
        finally:
            if self._timer:
                self._timer.cancel()

    def _check_times(self, deadline: float) -> None:
        now = time.monotonic()
        silence = self._cursor.silence
        if deadline <= now or silence.is_too_long(now):
            self._call.cancel()
        elif (check_at := min(deadline, silence.check_at)) < math.inf:
            self._timer = asyncio.get_running_loop().call_later(check_at - now, self._check_times, deadline)

    async def _pause_after(self, node: Node, failure: grpc.RpcError | Error, deadline: float, pause: float) -> None:
        self._resources.close()
        if not self._is_closed:
            cursor = self._cursor
            self._transport.session.nodes.check_retry_of_read(node, cursor.silence.error or failure, cursor.request_type, deadline - pause)
            await asyncio.sleep(pause)
