"""Reading and following a stream on an event loop."""

import asyncio
import math
import time
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import ExitStack
from typing import Any, Generic, TypeVar

import grpc

from .._cursor import Cursor, EntryType, Response
from .._entry import Entry
from .._errors import Error
from .._node import Node
from .._nodes import pauses
from ._tasks import result_of
from ._transport import Transport

_T = TypeVar("_T")


class Entries(Generic[EntryType]):
    """Entries for one `async for`. If a node fails, they go on at another, without gap or repeat."""

    def __init__(self, transport: Transport, cursor: Cursor, convert: Callable[[Entry], EntryType]) -> None:
        self._transport = transport
        self._cursor = cursor
        self._convert = convert
        self._call: Any = None
        self._resources = ExitStack()
        self._is_closed = False

    def close(self) -> None:
        """Ends the loop. Another task may call it."""
        self._is_closed = True
        self._resources.close()

    async def __aiter__(self) -> AsyncIterator[EntryType]:
        try:
            while begun := await self._begin():
                node, response = begun
                while response:
                    page = self._cursor.take(response)
                    for entry in page.entries:
                        yield self._convert(entry)
                    await page.await_callbacks()
                    try:
                        response = await self._next_response(time.monotonic() + self._transport.timeout)
                    except (grpc.RpcError, Error) as failure:
                        await self._pause_after(node, failure, math.inf, next(pauses()))
                        break
                else:
                    return
        finally:
            self.close()

    async def _begin(self) -> tuple[Node, Response | None] | None:
        """Starts a call at a node that serves, and returns its first response. None if the read has ended."""
        session = self._transport.session
        async with (session.followers if self._cursor.is_endless else session.reads).turn() as deadline:
            for pause in pauses():
                if self._is_closed or self._cursor.is_done:
                    break
                node = session.nodes.current
                self._call = self._cursor.start(self._resources.enter_context(node.streaming()), session.nodes.metadata)
                self._resources.callback(self._call.cancel)
                try:
                    session.nodes.note_cluster(await self._before(deadline, self._call.initial_metadata()))
                    return node, await self._next_response(deadline)
                except (grpc.RpcError, Error) as failure:
                    await self._pause_after(node, failure, deadline, pause)
        return None

    async def _next_response(self, deadline: float) -> Response | None:
        read = self._call.read()
        return await (result_of(read) if self._cursor.is_endless else self._before(deadline, read)) or None

    async def _before(self, deadline: float, operation: Awaitable[_T]) -> _T:
        timer = asyncio.get_running_loop().call_later(deadline - time.monotonic(), self._call.cancel)
        try:
            return await result_of(operation)
        finally:
            timer.cancel()

    async def _pause_after(self, node: Node, failure: grpc.RpcError | Error, deadline: float, pause: float) -> None:
        self._resources.close()
        if not self._is_closed:
            self._transport.session.nodes.check_retry_of_read(node, failure, deadline - pause)
            await asyncio.sleep(pause)
