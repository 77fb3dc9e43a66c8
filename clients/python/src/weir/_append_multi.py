"""One append to several streams."""

import secrets
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from itertools import islice

from ._entry import Fields, id_of
from ._errors import Conflict, Error, UnknownOutcome
from ._nodes import Call, Calls
from ._requests import ANY_ID, condition_of, new_entries, own_id
from ._tracing import Tracing
from .v1 import streams_pb2

# The producer of all random request ids. A stream bounds the ids of each producer, so these never crowd out others.
_SHARED_PRODUCER = "weir-client"


@dataclass(frozen=True)
class StreamAppend:
    """The entries for one stream of an `append_multi`. With `last_id`, that must be the stream's last id."""

    stream: str
    entries: Sequence[Fields]
    last_id: str = ANY_ID


def append_multi(
    appends: Iterable[StreamAppend], request_id: str | None, producer: str, first_wins: bool, tracing: Tracing
) -> Calls[list[list[str]]]:
    names = own_id(request_id, producer, first_wins) or own_id(secrets.token_hex(16), _SHARED_PRODUCER, first_wins=True)
    request = streams_pb2.AppendMultiRequest(appends=map(_message_of, appends), **names)
    try:
        with tracing.sending(",".join(it.stream for it in request.appends), request):
            response = yield Call(lambda node: node.streams.AppendMulti, request, repeatable=True)
    except Error as error:
        # A node looks for the request id before it checks the conditions, so no earlier attempt has appended.
        if error.reason == "LAST_ID_DIFFERS":
            message = f"nothing was appended: {error.metadata['stream']} has the last id {error.metadata['last_id']}"
            raise Conflict(message, error.code, error.reason, error.metadata) from None
        if isinstance(error, UnknownOutcome):
            error.metadata.update(producer=request.producer, request_id=request.request_id)
        raise
    ids = map(id_of, response.ids)
    return [list(islice(ids, len(it.entries))) for it in request.appends]


def _message_of(append: StreamAppend) -> streams_pb2.StreamAppend:
    if not isinstance(append, StreamAppend) or hasattr(append.entries, "items"):
        raise TypeError("append_multi takes a list such as [weir.StreamAppend(stream, [fields]), ...]")
    return streams_pb2.StreamAppend(stream=append.stream, entries=new_entries(append.entries), last_id=condition_of(append.last_id))
