"""The appends that wait, by stream, and the batches that are made of them. It does no I/O, and has no lock.

A batch holds its streams until it is answered, so it keeps its place if it is sent again. A batch that is *ahead* has freed
them early. Later appends then name its numbers, and the stream keeps the order.

Each batch is for one *leader*: an address, or "" for the streams whose leader the client doesn't know or reach. A stream changes
its leader only while none of its appends is unanswered.
"""

import itertools
import math
import secrets
import time
from collections import deque
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field

from ._callers import Caller
from ._errors import Error, Failure
from .v1.streams_pb2 import AppendAllRequest, AppendRequest

# A tenth of the ids that any server remembers of a producer.
_BATCH_APPENDS = 1000
_BATCH_BYTES = 256 << 10

# The least seconds for an attempt. A shard without a leader holds up the other streams of its batch for so long.
_ATTEMPT_MIN = 1.0

# Half of the seconds for which a stream remembers numbered ids. With a longer timeout, ids are ordinary ones.
_NUMBERED_TIMEOUT_MAX = 300

# The most batches that are ahead. A batch holds its streams for at least this part of the usual time.
_AHEAD_MAX = 16

# The most appends in a batch that goes ahead. Larger batches gain little from it.
_AHEAD_APPENDS_MAX = 64

# The least seconds for which a batch holds its streams for each of its appends, so that batches stay large under load.
_HOLD_PER_APPEND = 0.002

Request = AppendRequest | AppendAllRequest
"""Without a producer and a request id, it gets a number when it is first sent."""
Outcome = list[str] | Failure
"""The ids of the entries, or why there are none."""


@dataclass(slots=True)
class Append:
    stream: str
    request: Request
    caller: Caller[Outcome]
    called_at: float = field(default_factory=time.monotonic)
    deadline: float = math.inf
    """Finite once its stream has stopped making progress, or it is first sent."""
    may_have_happened: bool = False


Answers = list[tuple[Append, Outcome]]


@dataclass(slots=True, eq=False)
class Batch:
    leader: str
    appends: list[Append]
    streams: set[str]
    """Those of `appends`."""
    attempt_time: float
    stale_at_wall_time: float
    """By the wall clock, since the monotonic one stands still while the machine sleeps."""
    made_at: float = field(default_factory=time.monotonic)
    has_failed: bool = False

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
    def __init__(self, timeout: float, leader_of: Callable[[str], str]) -> None:
        self._timeout = timeout
        self._leader_of = leader_of
        self._producer = secrets.token_urlsafe(12)
        self._last_number = 0
        # The streams that a batch holds, or whose appends wait.
        self._by_stream: dict[str, deque[Append]] = {}
        # The streams whose next append may be sent, by their leaders. The leader that has waited longest is the first.
        self._ready: dict[str, deque[deque[Append]]] = {}
        # The streams whose next append can't follow a batch that is ahead, and waits for its answer.
        self._parked: set[str] = set()
        # Oldest first.
        self._ahead: list[Batch] = []
        # How long the last batch without a failure took.
        self._usual_time = 0.0

    @property
    def is_empty(self) -> bool:
        return not (self._by_stream or self._ahead)

    @property
    def ready_leaders(self) -> Iterable[str]:
        """Those for which `next_batch` has appends."""
        return self._ready

    def push(self, append: Append) -> None:
        if append.stream in self._by_stream:
            self._by_stream[append.stream].append(append)
        else:
            self._by_stream[append.stream] = deque([append])
            self._free(append.stream)

    def unblock_streams(self, batch: Batch) -> bool:
        """Frees the streams of an unanswered batch, if it is small and has been under way for a while. Returns whether it has done so."""
        count = len(batch.appends)
        is_due = time.monotonic() - batch.made_at >= max(self._usual_time / _AHEAD_MAX, _HOLD_PER_APPEND * count)
        if not is_due:
            return False
        is_suited = count <= _AHEAD_APPENDS_MAX and all(it.request.HasField("answered") for it in batch.appends)
        has_room = len(self._ahead) < _AHEAD_MAX and not any(it.has_failed for it in self._ahead)
        # Otherwise a stream that always has an append under way would never move to its new leader.
        if not (is_suited and has_room and all(self._leader_of(stream) == batch.leader for stream in batch.streams)):
            return False
        self._ahead.append(batch)
        for stream in batch.streams:
            self._free(stream)
        return True

    def link(self, batch: Batch) -> None:
        """Makes the appends of a stream that has unanswered ones in earlier batches each name their predecessor.

        That includes predecessors in this batch: the earlier batch may be stored between two of its appends. Call it before each attempt.
        """
        if not (self._ahead or batch.has_failed):
            return
        unanswered: dict[str, list[int]] = {}
        for earlier in itertools.takewhile(lambda it: it is not batch, self._ahead):
            for append in earlier.appends:
                unanswered.setdefault(append.stream, []).append(int(append.request.request_id))
        for append in batch.appends:
            if not isinstance(request := append.request, AppendRequest):
                continue
            request.ClearField("follows")
            if numbers := unanswered.get(append.stream):
                request.answered = numbers[0] - 1
                request.follows = numbers[-1]
                numbers.append(int(request.request_id))

    def _must_wait(self, append: Append) -> bool:
        """Only a single append that this queue numbers can follow an unanswered one."""
        if not self._ahead:
            return False
        can_follow = isinstance(append.request, AppendRequest) and not (append.request.producer or append.request.request_id)
        return not can_follow and any(append.stream in batch.streams for batch in self._ahead)

    def next_batch(self, leader: str) -> Batch:
        """Takes appends of a leader's ready streams, and numbers them."""
        ready = self._ready.pop(leader)
        appends, size = self._take_from(ready)
        if ready:
            self._ready[leader] = ready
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
        stale_at = time.time() + max(self._timeout, _NUMBERED_TIMEOUT_MAX)
        return Batch(leader, appends, {it.stream for it in appends}, min(attempt_time, self._timeout / 2), stale_at)

    def _take_from(self, ready: deque[deque[Append]]) -> tuple[list[Append], int]:
        """A large append is alone, since a node refuses a message that is too large as a whole. So is one of `append_all`."""
        taken: list[Append] = []
        size = 0
        while ready:
            waiting = ready[0]
            count_before = len(taken)
            while waiting and len(taken) < _BATCH_APPENDS:
                waiting[0].request = _as_single(waiting[0].request)
                request = waiting[0].request
                own_size = request.ByteSize() + (_BATCH_BYTES if isinstance(request, AppendAllRequest) else 0)
                if taken and (size + own_size > _BATCH_BYTES or self._must_wait(waiting[0])):
                    break
                size += own_size
                taken.append(waiting.popleft())
                # If its condition failed and the answer was lost, its repeat must not meet a later append.
                if request.HasField("last_id"):
                    break
            if len(taken) == count_before:
                break
            ready.popleft()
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
        held_up = self._parked if batch in self._ahead else batch.streams
        for stream in held_up & stuck.keys():
            answers += self._time_out(stream, stuck[stream])
        batch.appends = kept
        batch.streams = {it.stream for it in kept}
        batch.has_failed = bool(kept)
        if batch in self._ahead and not kept:
            self._ahead.remove(batch)
        for stream in held_up - batch.streams:
            self._free(stream)
        if not (kept or stuck):
            self._usual_time = took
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
        self._parked.discard(stream)
        waiting = self._by_stream[stream]
        if not waiting:
            del self._by_stream[stream]
        elif self._must_wait(waiting[0]):
            self._parked.add(stream)
        else:
            earlier = next((batch for batch in self._ahead if stream in batch.streams), None)
            self._ready.setdefault(earlier.leader if earlier else self._leader_of(stream), deque()).append(waiting)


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
        first_wins=request.first_wins,
    )
