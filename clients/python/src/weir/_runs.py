"""The handlers that a worker has begun, and the settlements that they need. It does no I/O, and has no lock.

An entry that comes again only because this worker was too late is not handled again. Its delivery count is above 1 then,
and not lower than before, whereas a redrive or a seek begins at 1.
"""

import math
import time
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from itertools import islice

from ._errors import JobLost
from ._job import Job, LostBecause, Retry, Snooze, settlement_of, tell_lost
from ._nodes import log
from ._saving import Save
from .v1 import groups_pb2

_SETTLEMENTS_MAX = 1000
# Every node accepts a message of twice this size.
_RESULTS_BYTES_MAX = 512 << 10
_WATCHED_TOKENS_MAX = 10_000
_UNCONFIRMED_MAX = 10_000

# The seconds for which a handled entry is remembered. Later it is handled anew, since an operator may have moved the group back.
_UNCONFIRMED_FOR = 600

# The seconds for which a newer delivery may still be on its way here after a token was revoked.
_NEWER_DELIVERY_WITHIN = 0.25

# A worker that stops has no `Consume` call to tell it of a cancelled job. It learns that by extending so often, in seconds.
_DRAINING_EXTENDS_EVERY = 0.5

# The least seconds for which a handler that runs on after its timeout keeps its key of `order_by`.
_KEEPS_KEY_FOR = 60


class Interrupted(Retry):
    """The outcome of a handler whose worker has ended. The delivery counts only if the job must not run twice."""

    def __init__(self) -> None:
        super().__init__("the worker has stopped before its handler ended")


@dataclass(slots=True)
class Delivery:
    token: str
    count: int
    rules: groups_pb2.RetryRules | None
    extend_every: float
    extend_at: float
    ack_wait: float
    extended_at: float
    """When it arrived, or its last extension was confirmed."""
    was_late: bool = False
    """Whether an earlier extension was confirmed too late."""
    was_refused: bool = False

    def may_have_timed_out(self, now: float) -> bool:
        return self.was_late or now - self.extended_at >= self.ack_wait

    def is_cancelled(self, state: int | None, now: float) -> bool:
        """Judges an invalid token by the state of its job, which is None if it could not be read."""
        # Without outcomes, any job that has ended is unknown. Within `ack_wait` no other worker can have finished it, so it was cancelled.
        return state == groups_pb2.JOB_STATE_CANCELLED or (state == groups_pb2.JOB_STATE_UNKNOWN and not self.may_have_timed_out(now))

    def repeats(self, earlier_count: int) -> bool:
        return self.count > 1 and self.count >= earlier_count


@dataclass(slots=True, weakref_slot=True, eq=False)
class Run:
    """The handling of one job."""

    job: Job
    delivery: Delivery
    """The newest one of its entry."""
    began_at: float
    used_time: float = 0
    """The seconds that count towards its timeout."""
    is_lost: bool = False
    invalid: Exception | None = None
    """Why its entry doesn't fit the stream's type."""
    cancel: Callable[[], object] | None = None
    result: groups_pb2.Settlement | None = None
    """The fields that its acknowledgement gets from what the handler has returned."""
    saves: tuple[Save, ...] = ()
    """Those without a result. Only the first is under way, so they keep their order."""
    saves_count: int = 0

    def settlement(self, error: BaseException | None) -> groups_pb2.Settlement:
        settlement = settlement_of(self.delivery.token, error)
        if error is None and self.result is not None:
            settlement.MergeFrom(self.result)
        return settlement

    def lose(self, because: LostBecause) -> None:
        self.is_lost = True
        tell_lost(self.job, because)
        if cancel := self.cancel:
            cancel()
        self.refuse_saves()

    def refuse_saves(self) -> None:
        saves, self.saves = self.saves, ()
        for save in saves:
            save.outcome.set_exception(JobLost(self.job.id))

    def next_save(self) -> groups_pb2.Settlement | None:
        """None while a save is under way, or the token is refused and a newer one may come."""
        if not self.saves or self.saves[0].is_sent or self.delivery.was_refused:
            return None
        self.saves[0].is_sent = True
        self.saves_count += 1
        return groups_pb2.Settlement(token=self.delivery.token, action=groups_pb2.SAVE, saved=self.saves[0].value, save_number=self.saves_count)

    def note_save(self, result: int) -> None:
        if not self.saves:
            return
        first = self.saves[0]
        first.is_sent = False
        if result == groups_pb2.NOT_SAVED:
            log.warning("job %s goes on, but its value was not saved: a node is short of memory or disk space", self.job.id)
        if result != groups_pb2.NOT_YOURS:
            self.saves = self.saves[1:]
            first.outcome.set_result(None)


Batch = list[tuple[Run, groups_pb2.Settlement]]


class Runs:
    def __init__(self) -> None:
        self.running: set[Run] = set()
        self.ended: Batch = []
        self.extend_at = math.inf
        """No extension is due before this."""
        # Those of `running` that have timed out, and keep only their keys: their outcome, and until when.
        self._overdue: dict[Run, tuple[Retry, float]] = {}
        # The runs that have saves, oldest first.
        self._saving: dict[Run, None] = {}
        # The delivery count, the time and the result of each success, by id, until its acknowledgement is confirmed.
        self._unconfirmed: dict[str, tuple[int, float, groups_pb2.Settlement | None]] = {}

    @property
    def places_count(self) -> int:
        return len(self.running) - len(self._overdue) + len(self.ended)

    def take(self, run: Run) -> bool:
        """Returns whether the handler must be called: not if one runs for this entry, or has succeeded."""
        delivery = run.delivery
        success = self._unconfirmed.pop(run.job.id, None)
        if success and delivery.repeats(success[0]) and run.began_at - success[1] < _UNCONFIRMED_FOR:
            run.result = success[2]
            self._settle(run, None)
            return False
        if earlier := self._earlier_run(run):
            # The delivery may have waited for most of its time.
            self.extend_at = delivery.extend_at = run.began_at
            earlier.delivery = delivery
            return False
        self.running.add(run)
        self.extend_at = min(self.extend_at, delivery.extend_at)
        return True

    def add_save(self, run: Run, save: Save) -> None:
        run.saves += (save,)
        self._saving[run] = None
        if run.is_lost or run not in self.running:
            run.refuse_saves()

    def _earlier_run(self, run: Run) -> Run | None:
        if run.delivery.count == 1:
            return None
        return next((it for it in self.running if it.job.id == run.job.id and run.delivery.repeats(it.delivery.count)), None)

    def end(self, run: Run, error: BaseException | None) -> bool:
        """Takes the outcome of a handler. Returns False if that was given up before."""
        if run not in self.running:
            return False
        self.running.remove(run)
        if overdue := self._overdue.pop(run, None):
            self._settle(run, overdue[0])
            return False
        rules = run.delivery.rules
        may_run_again = isinstance(error, Interrupted) and rules is not None and rules.deliveries_max != 1
        # A handler that was told to stop may have returned early.
        self._settle(run, Snooze(0) if run.is_lost or may_run_again else error)
        return True

    def charge(self, runs: Iterable[Run], seconds: float, now: float) -> None:
        for run in runs:
            run.used_time += min(seconds, now - run.began_at)

    def give_up_longer_than(self, limit: float, now: float) -> list[Run]:
        """Returns the runs that it has given up."""
        for run, (outcome, until) in list(self._overdue.items()):
            if until <= now:
                self.end(run, outcome)
        late = [run for run in self.running if run.used_time > limit and run not in self._overdue]
        for run in late:
            outcome = Retry(f"the handler has taken longer than {limit:g} s")
            if run.delivery.rules and run.delivery.rules.is_ordered and not run.is_lost:
                self._overdue[run] = (outcome, now + max(limit, _KEEPS_KEY_FOR))
            else:
                self.end(run, outcome)
            run.lose("timed_out")
        return late

    def give_up_all(self) -> None:
        """For a worker that ends."""
        for run in list(self.running):
            log.warning("the worker stops before the handler of entry %s has ended", run.job.id)
            self.end(run, Interrupted())
            run.lose("stopped")

    def cancel_all(self) -> None:
        """The queue is gone, and its jobs with it."""
        for run in list(self.running):
            self._lose_token(run, "cancelled")

    def _settle(self, run: Run, error: BaseException | None) -> None:
        self.ended.append((run, run.settlement(error)))
        if error is None:
            if len(self._unconfirmed) == _UNCONFIRMED_MAX:
                del self._unconfirmed[next(iter(self._unconfirmed))]
            self._unconfirmed[run.job.id] = (run.delivery.count, time.monotonic(), run.result)

    def next_batch(self, now: float) -> Batch:
        """The extensions that are due, and the saves and settlements that fit beside them."""
        batch: Batch = []
        if self.extend_at <= now:
            for run in [it for it in self.running if it.delivery.extend_at <= now][:_SETTLEMENTS_MAX]:
                run.delivery.extend_at = now + run.delivery.extend_every
                batch.append((run, groups_pb2.Settlement(token=run.delivery.token, action=groups_pb2.EXTEND)))
            self.extend_at = min((run.delivery.extend_at for run in self.running), default=math.inf)
        count = results_bytes = 0
        for run in list(self._saving):
            if run not in self.running:
                run.refuse_saves()
            if not run.saves:
                del self._saving[run]
            elif len(batch) < _SETTLEMENTS_MAX and results_bytes < _RESULTS_BYTES_MAX and (save := run.next_save()):
                batch.append((run, save))
                results_bytes += len(save.saved)
        for run, settlement in self.ended[: _SETTLEMENTS_MAX - len(batch)]:
            count += 1
            if run.result is not None and (results_bytes := results_bytes + len(settlement.result)) >= _RESULTS_BYTES_MAX:
                break
        batch += self.ended[:count]
        del self.ended[:count]
        return batch

    def begin_draining(self, now: float) -> None:
        for run in self.running:
            if not run.is_lost:
                delivery = run.delivery
                delivery.extend_every = min(delivery.extend_every, _DRAINING_EXTENDS_EVERY)
                delivery.extend_at = min(delivery.extend_at, now + delivery.extend_every)
                self.extend_at = min(self.extend_at, delivery.extend_at)

    def tokens(self) -> list[str]:
        return [run.delivery.token for run in islice(self.running, _WATCHED_TOKENS_MAX)]

    def revoke(self, tokens: set[str], now: float) -> None:
        for run in self.running:
            if run.delivery.token in tokens and not run.delivery.was_refused:
                self._await_newer_delivery(run.delivery, now)

    def note_result(self, run: Run, settlement: groups_pb2.Settlement, result: int, states: Mapping[str, int], now: float) -> None:
        """`states` has those of the jobs whose tokens were refused, by id."""
        delivery = run.delivery
        if settlement.action == groups_pb2.SAVE:
            run.note_save(result)
        extends = settlement.action in (groups_pb2.EXTEND, groups_pb2.SAVE)
        if result in (groups_pb2.SETTLED, groups_pb2.NOT_SAVED):
            if settlement.action == groups_pb2.ACK:
                self._unconfirmed.pop(run.job.id, None)
            elif extends:
                delivery.was_late = delivery.may_have_timed_out(now)
                delivery.extended_at = now
        elif result == groups_pb2.PARKED:
            log.warning("entry %s will not come again: its group has no policy, or no dead-letter stream", run.job.id)
        elif not extends:
            if not (run.is_lost or delivery.is_cancelled(states.get(run.job.id), now)):
                log.warning("entry %s was settled or delivered again meanwhile", run.job.id)
        elif run in self.running and settlement.token == delivery.token:
            if not delivery.was_refused:
                self._await_newer_delivery(delivery, now)
            elif settlement.action == groups_pb2.EXTEND:
                self._lose_token(run, "cancelled" if delivery.is_cancelled(states.get(run.job.id), now) else "taken")

    def _await_newer_delivery(self, delivery: Delivery, now: float) -> None:
        delivery.was_refused = True
        delivery.extend_at = now + _NEWER_DELIVERY_WITHIN
        self.extend_at = min(self.extend_at, delivery.extend_at)

    def _lose_token(self, run: Run, because: LostBecause) -> None:
        # Under `order_by`, a cancelled job keeps its key for as long as it is extended.
        if not (run.delivery.rules and run.delivery.rules.is_ordered):
            run.delivery.extend_at = math.inf
        if not run.is_lost:
            if because == "taken":
                log.warning("entry %s was settled or delivered again while its handler runs", run.job.id)
            run.lose(because)
