"""`Group` for asyncio."""

from typing import Self, Unpack

from .._entry import Seconds
from .._group_calls import Depth, GroupCalls, JobType, Redriven
from .._policy import Options
from .._worker_plan import WorkerPlan
from ._transport import Transport
from ._worker import Worker


class Group(GroupCalls[Transport, Worker, JobType]):
    """A consumer group, from `Client.group`."""

    async def declare(self, *, keep_finished: Seconds | None = None, from_end: bool = False, **options: Unpack[Options]) -> Self:
        """Creates the group and its stream, or sets these options and keeps all others. Every worker may call it at its start.

        It writes nothing if they match. A new group gets the dead-letter stream `{STREAM}:dead`, and with `from_end` skips
        the entries that exist. `keep_finished` removes finished entries that long after their append, and is refused while
        another group of the stream lacks `protect`.
        """
        await self._transport.run(self._declare(keep_finished, from_end, options))
        return self

    async def create(self, *, from_end: bool = False, exist_ok: bool = False, **options: Unpack[Options]) -> Self:
        """Creates the group and its stream, unless it exists with this policy.

        With `max_deliver`, `dead_letter` is `{STREAM}:dead` by default. A group with another policy is an error, or stays as
        it is with `exist_ok`.
        """
        await self._transport.run(self._create(from_end, exist_ok, options))
        return self

    async def depth(self) -> Depth:
        """Counts the jobs that wait, the pending ones and the dead letters."""
        return await self._transport.run(self._depth())

    async def redrive(self, *, add_missing: bool = False) -> Redriven:
        """Gives all its dead letters back to the group.

        `add_missing` appends entries anew that no longer exist. All groups of the stream then get them.
        """
        return await self._transport.run(self._redrive(add_missing))

    def _worker_for(self, plan: WorkerPlan) -> Worker:
        return Worker(self._transport, plan)
