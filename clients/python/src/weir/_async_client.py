"""`AsyncClient`: the writes of a `Client`, for asyncio."""

import asyncio
from collections.abc import Iterable
from typing import Unpack

from ._client import Client
from ._entry import Fields
from ._schedule import When


class AsyncClient:
    """Runs the calls of a `Client` on other threads. A write that is cancelled may still happen."""

    def __init__(self, client: Client | None = None) -> None:
        self._client = client or Client()
        self.read = self._client.read
        self.follow = self._client.follow
        self.group = self._client.group
        self.close = self._client.close

    async def append(self, stream: str, fields: Fields, *, request_id: str | None = None, producer: str = "app") -> str:
        return await self._client._appender.append_async(self._client._append_request(stream, fields, request_id, producer))

    async def append_all(
        self, stream: str, entries: Iterable[Fields], *, request_id: str | None = None, producer: str = "app"
    ) -> list[str]:
        return await asyncio.to_thread(self._client.append_all, stream, entries, request_id=request_id, producer=producer)

    async def schedule(self, stream: str, fields: Fields, **when: Unpack[When]) -> str:
        return await asyncio.to_thread(self._client.schedule, stream, fields, **when)

    async def unschedule(self, stream: str, name: str) -> bool:
        return await asyncio.to_thread(self._client.unschedule, stream, name)
