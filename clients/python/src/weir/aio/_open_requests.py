"""`OpenRequests`: the appends and schedules with request ids that a client has yet to finish."""

import asyncio
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from ..v1.groups_pb2 import CancelJobRequest, GetJobsRequest

# A stream, a producer and a request id.
_Key = tuple[str, str, str]


class OpenRequests:
    """A call that names a job by such a request id waits for them, or it would find the job unknown."""

    def __init__(self) -> None:
        self._ends: dict[_Key, set[asyncio.Event]] = {}

    @contextmanager
    def noting(self, streams: list[str], request: Any) -> Iterator[None]:  # noqa: ANN401
        """Keeps a request that has the fields `producer` and `request_id` open for the time of the block."""
        if not request.request_id:
            yield
            return
        keys = {(stream, request.producer, request.request_id) for stream in streams}
        end = asyncio.Event()
        for key in keys:
            self._ends.setdefault(key, set()).add(end)
        try:
            yield
        finally:
            end.set()
            for key in keys:
                self._ends[key].remove(end)
                if not self._ends[key]:
                    del self._ends[key]

    async def wait_for(self, request: GetJobsRequest | CancelJobRequest) -> None:
        """Returns once the open calls with the request id of this job have ended, however they have."""
        for end in list(self._ends.get((request.stream, request.request.producer, request.request.request_id), ())):
            await end.wait()
