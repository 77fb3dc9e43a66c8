"""`Client` for asyncio."""

from collections.abc import AsyncIterator, Iterable, Sequence
from typing import Any, Self, TypeVar, Unpack

from google.protobuf.message import Message
from typing_extensions import TypeForm

from .._append_multi import StreamAppend, append_multi
from .._append_queue import Request
from .._cursor import (
    FollowOptions,
    ReadOptions,
    entry_cursor,
    follow_cursor,
    read_cursor,
)
from .._entry import Entry, Fields, Seconds, entry_in, job_id_message
from .._erasure import Erased, EraseOptions, erase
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
from ..v1.reads_pb2 import GetEntryRequest, LastEntryRequest
from ._group import Group
from ._reading import Entries
from ._stream import Stream
from ._transport import Transport

_T = TypeVar("_T")


class Client:
    """A client of one cluster, for one event loop at a time. A write that is cancelled may still happen.

    Without `nodes`, it reads `WEIR_NODE` and the other variables that `weir.Client` names, and falls back to the nodes of `weir dev`.
    `timeout` is the seconds for all attempts of a call. With `proxy`, it uses the proxy that `https_proxy` names. With `tracing`,
    entries carry OpenTelemetry's context from their append to their handler.
    """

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
        """Appends an entry once, at whichever node serves, and returns its id when a majority has it on disk.

        With a `request_id` of your own, such as an order's number, a later call of the same `producer` adds nothing
        either. It raises if its fields differ, unless it has `first_wins`. The metadata of an `UnknownOutcome` has the id and the
        producer, for another try.

        With `last_id`, it raises `Conflict` unless that is the stream's last id. A new stream has "0".
        """
        return (await self._append(stream, append_request(stream, fields, **options)))[0]

    async def append_all(self, stream: str, entries: Iterable[Fields], **options: Unpack[AppendOptions]) -> list[str]:
        """As `append`, for up to 1,000 entries: all or none."""
        request = append_all_request(stream, entries, **options)
        return await self._append(stream, request) if request.entries else []

    async def append_multi(
        self, appends: Iterable[StreamAppend], *, request_id: str | None = None, producer: str = "app", first_wins: bool = False
    ) -> list[list[str]]:
        """Appends to up to 16 streams, all or none, and returns the ids for each. It waits for no earlier append.

        The streams must share a slot, as `{bank}:ada` and `{bank}:feed` do. A `Conflict` names its `stream`.
        """
        return await self._transport.run(append_multi(appends, request_id, producer, first_wins, self._tracing))

    async def _append(self, stream: str, request: Request) -> list[str]:
        session = self._transport.session
        with self._tracing.sending(stream, request), session.open_requests.noting([stream], request):
            return await session.appender.append_async(stream, request)

    async def schedule(self, stream: str, fields: Fields, **when: Unpack[When]) -> str:
        """Appends an entry after a `delay`, `at` a time, `every` so often, or by `cron` in a `zone`. Returns its name.

        An entry that waits under the same `name` stays, unless you `replace` it. With `max_wait`, it is then due at most that long
        after the first of the calls. `every` and `cron` need a name. The metadata of an `UnknownOutcome` has the name.

        With a `request_id` in place of a name, a later call of the same `producer` schedules nothing, and a group's `state`, `wait`,
        `watch` and `cancel` find the job by it.
        """
        return await self._transport.run(schedule(stream, fields, when, self._transport.timeout, self._tracing))

    async def unschedule(self, stream: str, name: str) -> bool:
        """Cancels a scheduled entry. Returns False if none has this name: it may have been appended."""
        return await self._transport.run(unschedule(stream, name))

    def read(self, stream: str, **options: Unpack[ReadOptions]) -> Entries:
        """The entries `after` an id or `since` a time, and `before` an id. The oldest comes first, or with `reverse` the newest.

        With `end_at_last`, it leaves out what is appended meanwhile. `having` selects the entries with exactly the field
        `NAME=VALUE` or `{NAME: value}`, or with any field `NAME`. `where` searches all names and values for a text. If entries after the
        reader's position were trimmed, a read `after` an id other than 0 raises `Trimmed`, and any other logs a warning.
        `raise_if_trimmed` overrides that.
        """
        return Entries(self._transport, read_cursor(stream, **options), lambda entry: entry)

    async def last(self, stream: str) -> Entry | None:
        """The newest entry; None if the stream has none."""
        response = await self._transport.session.shared_reads.read_async(LastEntryRequest(stream=stream))
        if response is not None:
            return entry_in(response)
        entries = [entry async for entry in self.read(stream, reverse=True, limit=1)]
        return entries[0] if entries else None

    async def get(self, stream: str, entry_id: str) -> Entry | None:
        """The entry with this id; None if the stream has none."""
        request = GetEntryRequest(stream=stream, id=job_id_message(entry_id))
        if (response := await self._transport.session.shared_reads.read_async(request)) is not None:
            return entry_in(response)
        entries = [entry async for entry in Entries(self._transport, entry_cursor(request), lambda entry: entry)]
        return entries[0] if entries else None

    def follow(self, stream: str, **options: Unpack[FollowOptions]) -> Entries:
        """As `read`, but it waits for further entries. By default, it begins with those appended once the loop has begun.

        It ends after the first entry with the field that `until` names, written as for `having`. If the stream is deleted, expires or is
        restored to an earlier state, it raises `PositionLost` or logs a warning, by the same rule. `raise_if_lost` overrides that, but
        with `until` it always raises.

        `on_caught_up` is called once the loop has received all entries that existed at its start, and `on_progress` with each id up to
        which it has received all matches.
        """
        return Entries(self._transport, follow_cursor(stream, **options), lambda entry: entry)

    async def streams(self, prefix: str = "") -> AsyncIterator[StreamStatus]:
        """The streams whose names begin with `prefix`, by name."""
        listing = Listing(prefix)
        while not listing.is_done:
            for status in await self._transport.run(listing.next_page()):
                yield status

    async def expire(self, stream: str, ttl: Seconds) -> None:
        """Sets a time to live: the stream is deleted after this time, whatever is appended meanwhile. The stream must exist."""
        await self._transport.run(expire(stream, ttl))

    async def erase(self, stream: str, **options: Unpack[EraseOptions]) -> Erased:
        """Removes entries for good, with their results and reasons in every group, and the dead letters and scheduled entries that match.

        It takes `ids`, or the options with which `read` selects entries. Unfinished jobs end as cancelled. After an error, call
        it again. The bytes stay on the nodes' disks until `weir vacuum`.
        """
        return await self._transport.run(erase(stream, **options))

    async def delete(self, stream: str) -> bool:
        """Deletes a stream with its groups. Returns whether it existed."""
        return await self._transport.run(delete(stream))

    async def issue_token(self, **options: Unpack[TokenOptions]) -> str:
        """A token that lets a browser `read` or `append` to one `stream` or `prefix` over HTTP, for `ttl` or 15 minutes.

        The `subject` names its holder, who has idempotency keys and a limit of open requests of their own.
        """
        return await self._transport.run(issue_token(**options))

    def group(self, stream: str, name: str) -> Group:
        """A consumer group, which need not exist yet."""
        return Group(self._transport, stream, name, lambda job: job, self._tracing)

    def stream(self, name: str, model: TypeForm[_T]) -> Stream[_T]:
        """A stream whose entries are instances of a dataclass or a pydantic model. It needs pydantic."""
        return Stream(self, name, model)

    async def call(self, method: Method, request: Message, *, repeatable: bool = False) -> Any:  # noqa: ANN401
        """Calls any unary method, such as `lambda node: node.groups.PauseGroup`, with a message of `weir.v1`.

        Only a `repeatable` request is sent again after an attempt that may have taken effect.
        """
        return await self._transport.call(Call(method, request, repeatable))
