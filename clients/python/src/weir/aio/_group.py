"""`Group` for asyncio."""

from typing import Self, Unpack

from .._entry import Seconds
from .._group_calls import Depth, GroupCalls, JobType, Redriven
from .._policy import Options
from .._worker_plan import WorkerPlan
from ._transport import Transport
from ._worker import Worker


class Group(GroupCalls[Transport, Worker, JobType]):
    """As `weir.Group`, from `Client.group`."""

    async def declare(self, *, keep_finished: Seconds | None = None, from_end: bool = False, **options: Unpack[Options]) -> Self:
        await self._transport.run(self._declare(keep_finished, from_end, options))
        return self

    async def create(self, *, from_end: bool = False, exist_ok: bool = False, **options: Unpack[Options]) -> Self:
        await self._transport.run(self._create(from_end, exist_ok, options))
        return self

    async def depth(self) -> Depth:
        return await self._transport.run(self._depth())

    async def redrive(self, *, add_missing: bool = False) -> Redriven:
        return await self._transport.run(self._redrive(add_missing))

    def _worker_for(self, plan: WorkerPlan) -> Worker:
        return Worker(self._transport, plan)
