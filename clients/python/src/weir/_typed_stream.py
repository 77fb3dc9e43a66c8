"""What the typed streams of the blocking client and of `weir.aio` share."""

from collections.abc import Iterable
from typing import Generic, TypeVar

from typing_extensions import TypeForm

from ._append_multi import StreamAppend
from ._payload import Codec, codec_of
from ._requests import ANY_ID

_T = TypeVar("_T")


class TypedStream(Generic[_T]):
    def __init__(self, name: str, model: TypeForm[_T]) -> None:
        self.name = name
        self._codec: Codec[_T] = codec_of(model)  # type: ignore[arg-type]

    def to_append(self, entries: Iterable[_T], *, last_id: str = ANY_ID) -> StreamAppend:
        """This stream's part of an `append_multi`."""
        return StreamAppend(self.name, [self._codec.encode(data) for data in entries], last_id)
