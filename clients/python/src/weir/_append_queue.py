"""The appends that wait, by stream, and the batches that are made of them. It does no I/O, and has no lock.

At most one batch has appends of a stream. So a batch that is sent again keeps its place.
"""

import asyncio
import math
import secrets
import time
from collections import deque
from dataclasses import dataclass, field
from queue import SimpleQueue

from ._errors import Error, Failure
from .v1.streams_pb2 import AppendAllRequest, AppendRequest

# A tenth of the ids that any server remembers of a producer.
_BATCH_APPENDS = 1000
_BATCH_BYTES = 256 << 10

# The least seconds for an attempt. A shard without a leader holds up the other streams of its batch for so long.
_ATTEMPT_MIN = 1.0

# Half of the seconds for which a stream remembers numbered ids. With a longer timeout, ids are ordinary ones.
_NUMBERED_TIMEOUT_MAX = 300

# From this format on, a stream finds the request id of a single entry whichever method has stored it.
_FORMAT_OF_SHARED_IDS = 16

Request = AppendRequest | AppendAllRequest
"""Without a producer and a request id, it gets a number when it is first sent."""
Outcome = list[str] | Failure
"""The ids of the entries, or why there are none."""


@dataclass(slots=True)
class Append:
    stream: str
    request: Request
    caller: SimpleQueue[Outcome] | asyncio.Future[Outcome]
    called_at: float = field(default_factory=time.monotonic)
    deadline: float = math.inf
    """Finite once its stream has stopped making progress, or it is first sent."""
    may_have_happened: bool = False


Answers = list[tuple[Append, Outcome]]


@dataclass(slots=True, eq=False)
class Batch:
    appends: list[Append]
    attempt_time: float
    stale_at_wall_time: float
    """By the wall clock, since the monotonic one stands still while the machine sleeps."""

    @property
    def limit(self) -> float:
        """The seconds for the next attempt."""
        left = min(it.deadline for it in self.appends) - time.monotonic()
        return min(self.attempt_time, max(left, _ATTEMPT_MIN / 4))

    @property
    def is_stale(self) -> bool:
        """Whether the cluster may soon forget its ids, because this process was frozen."""
        return time.time() > self.stale_at_wall_time


class AppendQueue:
    def __init__(self, timeout: float) -> None:
        self._timeout = timeout
        self._producer = secrets.token_urlsafe(12)
        self._last_number = 0
        # The streams with appends that wait or are in a batch.
        self._by_stream: dict[str, deque[Append]] = {}
        # Those of them that no batch has.
        self._ready: deque[deque[Append]] = deque()
        # How long the last batch without a failure took.
        self._usual_time = 0.0

    @property
    def is_empty(self) -> bool:
        return not self._by_stream

    @property
    def has_ready(self) -> bool:
        return bool(self._ready)

    def push(self, append: Append) -> None:
        if append.stream in self._by_stream:
            self._by_stream[append.stream].append(append)
        else:
            self._ready.append(self._by_stream.setdefault(append.stream, deque([append])))

    def next_batch(self, cluster_format: int) -> Batch:
        """Takes appends of the ready streams, and numbers them."""
        appends, size = self._take_ready(cluster_format)
        deadline = time.monotonic() + self._timeout
        answered = self._last_number
        for append in appends:
            append.deadline = min(append.deadline, deadline)
            request = append.request
            if request.producer or request.request_id:
                continue
            self._last_number += 1
            request.producer = self._producer
            request.request_id = str(self._last_number)
            if self._timeout <= _NUMBERED_TIMEOUT_MAX:
                request.answered = answered
        attempt_time = max(_ATTEMPT_MIN, 3 * self._usual_time) + size / 1e6
        return Batch(appends, min(attempt_time, self._timeout / 2), time.time() + max(self._timeout, _NUMBERED_TIMEOUT_MAX))

    def _take_ready(self, cluster_format: int) -> tuple[list[Append], int]:
        """A large append is alone, since a node refuses a message that is too large as a whole. So is one of `append_all`."""
        taken: list[Append] = []
        size = 0
        while self._ready:
            waiting = self._ready[0]
            count_before = len(taken)
            while waiting and len(taken) < _BATCH_APPENDS:
                if cluster_format >= _FORMAT_OF_SHARED_IDS:
                    waiting[0].request = _as_single(waiting[0].request)
                request = waiting[0].request
                own_size = request.ByteSize() + (_BATCH_BYTES if isinstance(request, AppendAllRequest) else 0)
                if taken and size + own_size > _BATCH_BYTES:
                    break
                size += own_size
                taken.append(waiting.popleft())
                # If its condition failed and the answer was lost, its repeat must not meet a later append.
                if request.HasField("last_id"):
                    break
            if len(taken) == count_before:
                break
            self._ready.popleft()
        return taken, size

    def take_results(self, batch: Batch, outcomes: list[Outcome], took: float) -> Answers:
        """Takes the outcomes of an attempt. The appends that must be sent again stay in the batch."""
        answers: Answers = []
        kept = []
        stuck = {}
        for append, outcome in zip(batch.appends, outcomes, strict=True):
            if not isinstance(outcome, Failure):
                answers.append((append, outcome))
                continue
            append.may_have_happened |= outcome.may_have_happened
            if outcome.error.is_temporary and time.monotonic() < append.deadline and not batch.is_stale:
                kept.append(append)
                continue
            if outcome.error.is_temporary:
                stuck[append.stream] = outcome.error
            # The caller may repeat this append, so no later one of its producer may say that it was answered.
            if append.may_have_happened and append.request.producer == self._producer:
                self._producer = secrets.token_urlsafe(12)
            answers.append((append, Failure(outcome.error, append.may_have_happened)))
        for stream, error in stuck.items():
            answers += self._time_out(stream, error)
        for stream in {it.stream for it in batch.appends} - {it.stream for it in kept}:
            self._free(stream)
        if not (kept or stuck):
            self._usual_time = took
        batch.appends = kept
        batch.attempt_time = max(batch.attempt_time, 2 * took)
        return answers

    def _time_out(self, stream: str, cause: Error) -> Answers:
        """The stream has made no progress, so the time that its appends have waited counts against them."""
        waiting = self._by_stream[stream]
        for append in waiting:
            append.deadline = append.called_at + self._timeout
        late: Answers = []
        while waiting and waiting[0].deadline <= time.monotonic():
            late.append((waiting.popleft(), Failure(cause, may_have_happened=False)))
        return late

    def _free(self, stream: str) -> None:
        if waiting := self._by_stream[stream]:
            self._ready.append(waiting)
        else:
            del self._by_stream[stream]


def _as_single(request: Request) -> Request:
    """A request of one entry, in the form that can share a batch."""
    if isinstance(request, AppendRequest) or len(request.entries) > 1:
        return request
    return AppendRequest(
        stream=request.stream.encode(),
        fields=request.entries[0].fields,
        last_id=request.last_id if request.HasField("last_id") else None,
        producer=request.producer,
        request_id=request.request_id,
    )
