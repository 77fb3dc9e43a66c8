"""`Client`: appending, scheduling and reading."""

import os
from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import Any, Self, Unpack

from google.protobuf.message import Message

from ._append_queue import Request
from ._appender import Appender
from ._entry import (
    Entry,
    Fields,
    Since,
    field_messages,
    id_before,
    id_message,
    start_of,
)
from ._errors import UnknownOutcome
from ._group import Group
from ._nodes import MESSAGE_BYTES_MAX, Method, Nodes, Tls
from ._reading import Entries
from ._schedule import When, is_repeatable, schedule_request
from .v1 import streams_pb2

_DEV_NODES = "127.0.0.1:6381,127.0.0.1:6391,127.0.0.1:6401"

# The `last_id` of an append without a condition. None is refused, since a caller may mean a new stream by it.
ANY_ID = "*"


class Client:
    """A client of one cluster. Threads may share it.

    Without `nodes`, it reads `WEIR_NODE`, `WEIR_USER`, `WEIR_PASSWORD` and the paths `WEIR_TLS_CA`, `WEIR_TLS_CERT` and
    `WEIR_TLS_KEY`, and falls back to the nodes of `weir dev`. `timeout` is the seconds for all attempts of a call.
    With `proxy`, nodes other than on loopback are reached through the proxy that `https_proxy` names.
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
    ) -> None:
        if nodes is None:
            nodes = os.environ.get("WEIR_NODE") or _DEV_NODES
            user = user or os.environ.get("WEIR_USER")
            password = password or os.environ.get("WEIR_PASSWORD")
            tls = tls or _tls_of_environment()
        addresses = nodes.replace(",", " ").split() if isinstance(nodes, str) else nodes
        self._nodes = Nodes(addresses, user, password, tls, timeout, proxy)
        self._appender = Appender(self._nodes)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """Appends that were called before are still sent."""
        self._appender.close()
        self._nodes.close()

    def append(
        self, stream: str, fields: Fields, *, request_id: str | None = None, producer: str = "app", last_id: str = ANY_ID
    ) -> str:
        """Appends an entry once, at whichever node serves, and returns its id when a majority has it on disk.

        With a `request_id` of your own, such as an order's number, a later call of the same `producer` adds nothing
        either. The metadata of an `UnknownOutcome` has both, for another try.

        With `last_id`, it raises `Conflict` unless that is the stream's last id. A new stream has "0".
        """
        return self._appender.append(stream, append_request(stream, fields, request_id, producer, last_id))[0]

    def append_all(
        self, stream: str, entries: Iterable[Fields], *, request_id: str | None = None, producer: str = "app", last_id: str = ANY_ID
    ) -> list[str]:
        """As `append`, for up to 1,000 entries: all or none."""
        request = append_all_request(stream, entries, request_id, producer, last_id)
        return self._appender.append(stream, request) if request.entries else []

    def schedule(self, stream: str, fields: Fields, **when: Unpack[When]) -> str:
        """Appends an entry after a `delay`, `at` a time, `every` so often, or by `cron` in a `zone`. Returns its name.

        An entry that waits under the same `name` stays, unless you `replace` it. `every` and `cron` need a name. The
        metadata of an `UnknownOutcome` has the name.
        """
        request = schedule_request(stream, fields, when)
        repeatable = is_repeatable(request, self._nodes.timeout)
        try:
            self.call(lambda node: node.streams.Schedule, request, repeatable=repeatable)
        except UnknownOutcome as error:
            error.metadata["name"] = request.name
            raise
        return request.name

    def unschedule(self, stream: str, name: str) -> bool:
        """Cancels a scheduled entry. Returns False if none has this name: it may have been appended."""
        request = streams_pb2.UnscheduleRequest(stream=stream, name=name)
        return bool(self.call(lambda node: node.streams.Unschedule, request).existed)

    def read(
        self,
        stream: str,
        *,
        after: str = "0",
        since: Since | None = None,
        before: str | None = None,
        reverse: bool = False,
        limit: int | None = None,
        where: str = "",
        raise_if_trimmed: bool = False,
    ) -> Entries:
        """The entries after an id or since a time, and before an id. The oldest comes first, or with `reverse` the newest.

        `where` selects the entries that contain a text, or that have the field `NAME=VALUE`. If entries after the reader's
        position were trimmed, it logs a warning, or with `raise_if_trimmed` raises `Trimmed`.
        """
        request = streams_pb2.RangeRequest(
            stream=stream.encode(),
            after=start_of(after, since),
            end=None if before is None else id_before(id_message(before)),
            reverse=reverse,
            filter=_filter_of(where),
            allow_empty_pages=True,
            message_bytes_max=MESSAGE_BYTES_MAX,
        )
        return Entries(self._nodes, stream, request, limit, raise_if_trimmed)

    def last(self, stream: str) -> Entry | None:
        """The newest entry; None if the stream has none."""
        return next(iter(self.read(stream, reverse=True, limit=1)), None)

    def follow(
        self, stream: str, *, after: str | None = None, since: Since | None = None, where: str = "", raise_if_trimmed: bool = False
    ) -> Entries:
        """As `read`, but without end. By default, the entries that are appended once the loop has begun."""
        request = streams_pb2.TailRequest(
            stream=stream, after=start_of(after, since), filter=_filter_of(where), message_bytes_max=MESSAGE_BYTES_MAX
        )
        return Entries(self._nodes, stream, request, None, raise_if_trimmed)

    def group(self, stream: str, name: str) -> Group:
        """A consumer group, which need not exist yet."""
        return Group(self._nodes, stream, name)

    def call(self, method: Method, request: Message, *, repeatable: bool = False) -> Any:  # noqa: ANN401
        """Calls any unary method, such as `lambda node: node.groups.PauseGroup`, with a message of `weir.v1`.

        Only a `repeatable` request is sent again after an attempt that may have taken effect.
        """
        return self._nodes.call(method, request, repeatable=repeatable)


def append_request(stream: str, fields: Fields, request_id: str | None, producer: str, last_id: str) -> Request:
    # The oldest servers ignore the condition of an `AppendRequest`, but refuse `AppendAll`.
    if last_id != ANY_ID:
        return append_all_request(stream, [fields], request_id, producer, last_id)
    return streams_pb2.AppendRequest(stream=stream.encode(), fields=field_messages(fields), **_own_id(request_id, producer))


def append_all_request(
    stream: str, entries: Iterable[Fields], request_id: str | None, producer: str, last_id: str
) -> streams_pb2.AppendAllRequest:
    messages = [streams_pb2.NewEntry(fields=field_messages(fields)) for fields in entries]
    condition = None if last_id == ANY_ID else id_message(last_id)
    return streams_pb2.AppendAllRequest(stream=stream, entries=messages, last_id=condition, **_own_id(request_id, producer))


def _filter_of(where: str) -> str:
    if not isinstance(where, str):
        raise TypeError(f"`where` must be text, such as 'order=4711', not {where!r}")
    return where


def _own_id(request_id: str | None, producer: str) -> dict[str, Any]:
    """The producer and the request id by which a node knows a repeated append, if the caller has chosen them."""
    if request_id is None:
        return {}
    if not isinstance(request_id, str | bytes):
        raise TypeError(f"request_id must be text, not {type(request_id).__name__}: write str({request_id!r})")
    return {"producer": producer, "request_id": request_id}


def _tls_of_environment() -> Tls | None:
    paths = [os.environ.get(f"WEIR_TLS_{part}") for part in ("CA", "CERT", "KEY")]
    return Tls(*(Path(path).read_bytes() if path else None for path in paths)) if any(paths) else None
