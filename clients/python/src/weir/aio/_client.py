"""`Client` for asyncio."""

from collections.abc import AsyncIterator, Iterable, Sequence
from typing import Any, Self, TypeVar, Unpack

from google.protobuf.message import Message
from typing_extensions import TypeForm

from .._append_multi import StreamAppend, append_multi
from .._append_queue import Request
from .._cursor import FollowOptions, ReadOptions, follow_cursor, read_cursor
from .._entry import Entry, Fields, Seconds
from .._nodes import Call, Method
from .._requests import AppendOptions, append_all_request, append_request
from .._schedule import When, schedule, unschedule
from .._settings import Settings, Tls
from .._stream_calls import (
    Listing,
    StreamStatus,
    TokenOptions,
    delete,
    expire,
    issue_token,
)
from .._tracing import tracing_of
from ._group import Group
from ._reading import Entries
from ._stream import Stream
from ._transport import Transport

_T = TypeVar("_T")


class Client:
    """As `weir.Client`, for one event loop at a time. A write that is cancelled may still happen."""

    def __init__(
        self,
        nodes: str | Sequence[str] | None = None,
        *,
        user: str | None = None,
        password: str | None = None,
        tls: Tls | None = None,
        timeout: float = 15,
        proxy: bool = True,
        tracing: bool = False,
    ) -> None:
        self._tracing = tracing_of(tracing)
        self._transport = Transport(Settings(nodes, user, password, tls, timeout, proxy))

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    async def close(self) -> None:
        """First drains its workers, and sends the appends that wait."""
        await self._transport.session.close()

    async def append(self, stream: str, fields: Fields, **options: Unpack[AppendOptions]) -> str:
        return (await self._append(stream, append_request(stream, fields, **options)))[0]

    async def append_all(self, stream: str, entries: Iterable[Fields], **options: Unpack[AppendOptions]) -> list[str]:
        request = append_all_request(stream, entries, **options)
        return await self._append(stream, request) if request.entries else []

    async def append_multi(
        self, appends: Iterable[StreamAppend], *, request_id: str | None = None, producer: str = "app"
    ) -> list[list[str]]:
        return await self._transport.run(append_multi(appends, request_id, producer, self._tracing))

    async def _append(self, stream: str, request: Request) -> list[str]:
        with self._tracing.sending(stream, request):
            return await self._transport.session.appender.append_async(stream, request)

    async def schedule(self, stream: str, fields: Fields, **when: Unpack[When]) -> str:
        return await self._transport.run(schedule(stream, fields, when, self._transport.timeout, self._tracing))

    async def unschedule(self, stream: str, name: str) -> bool:
        return await self._transport.run(unschedule(stream, name))

    def read(self, stream: str, **options: Unpack[ReadOptions]) -> Entries:
        return Entries(self._transport, read_cursor(stream, **options), lambda entry: entry)

    async def last(self, stream: str) -> Entry | None:
        entries = [entry async for entry in self.read(stream, reverse=True, limit=1)]
        return entries[0] if entries else None

    def follow(self, stream: str, **options: Unpack[FollowOptions]) -> Entries:
        return Entries(self._transport, follow_cursor(stream, **options), lambda entry: entry)

    async def streams(self, prefix: str = "") -> AsyncIterator[StreamStatus]:
        listing = Listing(prefix)
        while not listing.is_done:
            for status in await self._transport.run(listing.next_page()):
                yield status

    async def expire(self, stream: str, ttl: Seconds) -> None:
        await self._transport.run(expire(stream, ttl))

    async def delete(self, stream: str) -> bool:
        return await self._transport.run(delete(stream))

    async def issue_token(self, **options: Unpack[TokenOptions]) -> str:
        return await self._transport.run(issue_token(**options))

    def group(self, stream: str, name: str) -> Group:
        return Group(self._transport, stream, name, lambda job: job, self._tracing)

    def stream(self, name: str, model: TypeForm[_T]) -> Stream[_T]:
        return Stream(self, name, model)

    async def call(self, method: Method, request: Message, *, repeatable: bool = False) -> Any:  # noqa: ANN401
        return await self._transport.call(Call(method, request, repeatable))
