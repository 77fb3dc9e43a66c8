"""All decisions of a worker, for threads and for asyncio. It does no I/O, and has no lock.

Deliveries come over `Consume`, with credit only for handlers that are free. A batch of settlements goes in the same
message as its credit. If that call fails or is slow, the batch goes by `Settle`, which any node takes, and which may be
repeated. Two batches may be under way, so that some handlers run while the jobs of others are settled.
"""

import math
import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import NamedTuple

import grpc

from ._batches import Batches
from ._consume_call import ConsumeCall, OnResults, SendRequest
from ._entry import id_message, id_of
from ._errors import Error, UnknownOutcome
from ._handlers import Handlers
from ._job import Reject, Retry, Snooze, is_failure
from ._node import MESSAGE_BYTES_MAX, Node
from ._nodes import Call, Calls, Nodes, log
from ._runs import Batch, Interrupted, Run, Runs
from ._saving import Save
from ._silence import HEARTBEAT_MS, Silence
from ._waits import read_jobs
from ._worker_plan import WorkerPlan
from .v1 import groups_pb2

# The longest sleep of a worker's main thread, in seconds. Python runs signal handlers only on that thread, and does not
# wake it if the kernel has given the signal to another one.
SIGNAL_CHECK_EVERY = 0.1

# A timeout is counted in at least this number of ticks, so that a handler which blocks the others costs them only one or two.
_TIMEOUT_TICKS = 10

# In seconds. Locks refuse an infinite timeout.
_IDLE_MAX = 3600


class Results(NamedTuple):
    """What has become of a batch of settlements."""

    of_settlements: Sequence[int]
    states: dict[str, int]
    """The states of the jobs whose tokens were refused, by id, as far as they could be read."""


class WorkerState:
    def __init__(self, plan: WorkerPlan, handlers: Handlers) -> None:
        self._plan = plan
        self._handlers = handlers
        self._runs = Runs()
        self._batches = None if plan.max_wait is None else Batches(plan.concurrency, plan.max_wait)
        self._ticked_at = time.monotonic()
        self._call: ConsumeCall | None = None
        # Whether that call is ending, so that the worker can go on at its stream's leader.
        self._is_moving = False
        self._silence = Silence()
        self.cancel_call: Callable[[], object] = lambda: None
        """Set by whoever opens a call."""
        self.tick_time = min(SIGNAL_CHECK_EVERY, (plan.timeout or math.inf) / _TIMEOUT_TICKS)
        self.settlers_count = 2 if plan.concurrency > 1 and not self._batches else 1
        """How many loops send settlements. Each has one batch under way."""
        # The settlements that are under way. They stay counted after a failure.
        self._unanswered_count = 0
        self._error: Exception | None = None
        # Whether the cluster's format has saved values, as the last delivery has said.
        self.is_stopping = False
        self.is_receiving = True
        self.is_settling = True

    def open_call(self, send: SendRequest) -> ConsumeCall:
        first = groups_pb2.ConsumeRequest(
            stream=self._plan.stream,
            group=self._plan.group,
            consumer=self._plan.name,
            credit_entries=self._free_count(),
            message_bytes_max=MESSAGE_BYTES_MAX,
            heartbeat_ms=HEARTBEAT_MS,
            watch_tokens=True,
            held_tokens=self._runs.tokens(),
        )
        self._silence.begin_call()
        self._is_moving = False
        self._call = ConsumeCall(send, first, self._silence)
        return self._call

    def stop_call(self) -> None:
        if self._call:
            self._call.stop()

    def end_call(self) -> None:
        if self._call:
            self._call.end()
        self._call = None

    def follow_leader(self, nodes: Nodes, node: Node, response: groups_pb2.ConsumeResponse) -> None:
        """Stops the call at `node` if the client reaches the leader elsewhere. The handlers run on, and their tokens stay valid."""
        if self._is_moving or not response.HasField("leader"):
            return
        nodes.note_leaders([response.leader])
        if nodes.leader_of(self._plan.stream) not in ("", node.address):
            self._is_moving = True
            self.stop_call()

    def note_end_of_call(self, nodes: Nodes, node: Node, failure: grpc.RpcError | Error | None) -> bool:
        """Returns whether the call has failed, so that a pause is due. Raises an error that waiting can't mend."""
        if self.is_stopping or (self._is_moving and not failure):
            return False
        failure = self._silence.error or failure or Error("the node has not answered settlements in time")
        error = nodes.note_failure(node, failure, groups_pb2.ConsumeRequest)
        if not error.is_temporary:
            raise error from None
        log.warning("cannot receive from %s, trying again: %s", node.address, error)
        return True

    def _free_count(self) -> int:
        return 0 if self.is_stopping else max(self._plan.concurrency - self._runs.places_count, 0)

    def accept(self, runs: list[Run]) -> None:
        calls = []
        for run in filter(self._runs.take, runs):
            if self.is_stopping:
                self._release([run])
            elif run.invalid:
                self._runs.end(run, run.invalid)
            elif self._batches:
                self._batches.add(run)
            else:
                calls.append([run])
        if calls:
            self._handlers.begin(calls)
        self._begin_due_batch()

    def queue_save(self, run: Run, save: Save) -> None:
        self._runs.add_save(run, save)

    def revoke(self, tokens: Sequence[str]) -> None:
        self._runs.revoke(set(tokens), time.monotonic())

    def _release(self, runs: list[Run]) -> None:
        for run in runs:
            self._runs.end(run, Snooze(0))

    def _begin_due_batch(self) -> None:
        if not (batches := self._batches):
            return
        if self.is_stopping and batches.is_failing:
            self._release(batches.take_all())
        now = time.monotonic()
        while runs := batches.take_due(now):
            self._release([run for run in runs if run.is_lost])
            batches.running = [run for run in runs if not run.is_lost]
            for run in batches.running:
                run.began_at = now
            if batches.running:
                self._handlers.begin([batches.running])

    def finish(self, runs: list[Run], error: BaseException | None) -> bool:
        """Takes the outcome of a handler. Returns False if that was given up before."""
        if isinstance(error, Interrupted):
            self.stop()
        # Only a batch of one shows which job the handler rejects.
        if isinstance(error, Reject) and len(runs) > 1:
            error = Retry(str(error))
        were_awaited = [self._runs.end(run, error) for run in runs]
        if self._batches and runs is self._batches.running:
            self._batches.end(time.monotonic(), has_failed=is_failure(error) or isinstance(error, Retry))
            self._begin_due_batch()
        return any(were_awaited)

    def tick(self) -> bool:
        """Gives up a silent call, and the handlers that have taken too long. Returns whether there is news for the node."""
        if self._call and self._silence.is_too_long(time.monotonic()):
            self.cancel_call()
        late = self._give_up_longer_than(self._plan.timeout) if self._plan.timeout else []
        if late and self._batches:
            self._batches.end(time.monotonic(), has_failed=True)
            # All of them have shared one handler.
            del late[1:]
        for run in late:
            log.warning("the handler of entry %s has taken longer than %g s", run.job.id, self._plan.timeout)
        self._handlers.replace(len(late))
        self._begin_due_batch()
        return bool(late or self._runs.ended)

    def _give_up_longer_than(self, timeout: float) -> list[Run]:
        now = time.monotonic()
        able = self._handlers.able_to_run(self._batches.running if self._batches else self._runs.running)
        # A handler that holds the interpreter's lock delays the ticks as well as all other handlers.
        self._runs.charge(able, min(now - self._ticked_at, 2 * timeout / _TIMEOUT_TICKS), now)
        self._ticked_at = now
        return self._runs.give_up_longer_than(timeout, now)

    def send_settlements(self, on_results: OnResults) -> Batch:
        """Returns the batch, which may be empty. `on_results` gets no results if the open call can't settle it."""
        self._begin_due_batch()
        batch = self._runs.next_batch(time.monotonic())
        self._unanswered_count += len(batch)
        if not (self._call and self._call.offer(self._free_count(), _settlements_of(batch), on_results)):
            on_results(())
        return batch

    def idle_time(self) -> float:
        """The seconds until `send_settlements` may have something to do by itself."""
        due_at = min(self._runs.extend_at, self._batches.due_at if self._batches else math.inf)
        return min(due_at - time.monotonic(), _IDLE_MAX)

    def results_or_settle(self, batch: Batch, results: Sequence[int]) -> Calls[Results]:
        """Takes the results from the open call, or else gets them from any node."""
        # A forked child can repeat a message on its parent's connection, so results may be those of another batch.
        while len(results) != len(batch) and self.is_settling:
            request = groups_pb2.SettleRequest(stream=self._plan.stream, group=self._plan.group, settlements=_settlements_of(batch))
            try:
                results = (yield Call(lambda node: node.groups.Settle, request, repeatable=True)).results
            except Error as error:
                if not error.is_temporary:
                    raise
                log.warning("cannot settle, trying again: %s", error)
        return Results(results, (yield from self._states_of_refused(batch, results)))

    def _states_of_refused(self, batch: Batch, results: Sequence[int]) -> Calls[dict[str, int]]:
        """Reads the states of the jobs whose tokens were refused. They tell a cancelled job from one that another worker has."""
        refused = [run for (run, _), result in zip(batch, results, strict=False) if result == groups_pb2.NOT_YOURS and not run.is_lost]
        if refused:
            with suppress(Error):
                jobs = yield from read_jobs((self._plan.stream, self._plan.group), [id_message(run.job.id) for run in refused])
                return {id_of(job.id): job.state for job in jobs}
        return {}

    def note_results(self, batch: Batch, results: Results) -> None:
        if not self.is_settling:
            return
        now = time.monotonic()
        for (run, settlement), result in zip(batch, results.of_settlements, strict=True):
            self._runs.note_result(run, settlement, result, results.states, now)
        self._unanswered_count -= len(batch)

    def stop(self) -> None:
        if not self.is_stopping:
            self.stop_call()
            self._runs.begin_draining(time.monotonic())
        self.is_stopping = True
        if self._batches:
            self._batches.stop_gathering()
            self._begin_due_batch()

    def note_error(self, error: Exception) -> None:
        """Takes an error that waiting can't mend. The caller stops the worker."""
        self._error = self._error or error
        if isinstance(error, Error) and error.code == grpc.StatusCode.NOT_FOUND:
            self._runs.cancel_all()

    def is_drained(self) -> bool:
        return not (self.is_receiving or self._runs.running)

    def give_up_all(self) -> None:
        if self._batches:
            self._release(self._batches.take_all())
        self._runs.give_up_all()

    def may_end(self) -> bool:
        return not (self.is_settling and self._unconfirmed_count())

    def check_end(self) -> None:
        """Raises what has gone wrong, for a worker that has ended."""
        if self._error:
            raise self._error
        if self._unconfirmed_count():
            raise UnknownOutcome("the last settlements are not confirmed; their entries may come again")

    def _unconfirmed_count(self) -> int:
        return self._unanswered_count + len(self._runs.ended)


def _settlements_of(batch: Batch) -> list[groups_pb2.Settlement]:
    return [settlement for _, settlement in batch]
