"""The calls that list, expire and delete streams, and that issue access tokens for them."""

from dataclasses import dataclass
from typing import TypedDict

from ._entry import Seconds, id_of, ms
from ._nodes import Call, Calls
from .v1 import streams_pb2


@dataclass(frozen=True)
class StreamStatus:
    """A stream in the list of streams."""

    name: str
    length: int
    last_id: str


class TokenOptions(TypedDict, total=False):
    stream: str
    prefix: str
    read: bool
    append: bool
    subject: str
    ttl: Seconds


class Listing:
    """The pages of the list of streams."""

    def __init__(self, prefix: str) -> None:
        self._request = streams_pb2.ListStreamsRequest(prefix=prefix)
        self.is_done = False

    def next_page(self) -> Calls[list[StreamStatus]]:
        page = yield Call(lambda node: node.streams.ListStreams, self._request, repeatable=True)
        self._request.page_token = page.next_page_token
        self.is_done = not page.next_page_token
        return [StreamStatus(it.stream or it.stream_bytes.decode(errors="replace"), it.length, id_of(it.last_id)) for it in page.streams]


def expire(stream: str, ttl: Seconds) -> Calls[None]:
    request = streams_pb2.ExpireStreamRequest(stream=stream, ttl_ms=ms("ttl", ttl))
    yield Call(lambda node: node.streams.ExpireStream, request, repeatable=True)


def delete(stream: str) -> Calls[bool]:
    request = streams_pb2.DeleteStreamRequest(stream=stream)
    return bool((yield Call(lambda node: node.streams.DeleteStream, request, repeatable=False)).existed)


def issue_token(
    *, stream: str = "", prefix: str = "", read: bool = False, append: bool = False, subject: str = "", ttl: Seconds | None = None
) -> Calls[str]:
    ttl_ms = None if ttl is None else ms("ttl", ttl)
    request = streams_pb2.IssueTokenRequest(stream=stream, prefix=prefix, read=read, append=append, subject=subject, ttl_ms=ttl_ms)
    return str((yield Call(lambda node: node.streams.IssueToken, request, repeatable=True)).token)
