"""The waits of the blocking client. While callers wait for jobs of a group, one thread reads those for all of them."""

import threading
from collections.abc import Callable
from concurrent.futures import Future

from ._entry import job_id_message
from ._job_state import JobState
from ._nodes import Calls
from ._waits import Names, Wait, Waits, read_due


class BlockingWaits:
    def __init__(self, run: Callable[[Calls[list[Wait]]], list[Wait]]) -> None:
        self._run = run
        self._changed = threading.Condition()
        self._by_group: dict[Names, Waits] = {}

    def wait(self, names: Names, job_id: str, timeout: float | None) -> JobState:
        outcome: Future[JobState] = Future()
        wait = Wait(job_id_message(job_id), outcome, timeout)
        with self._changed:
            if names not in self._by_group:
                threading.Thread(target=self._read_all, args=[names], name="weir-wait", daemon=True).start()
                self._by_group[names] = Waits()
            self._by_group[names].add(wait)
            self._changed.notify_all()
        try:
            return outcome.result(wait.time_limit)
        except TimeoutError:
            raise wait.timeout_error() from None
        finally:
            outcome.cancel()

    def _read_all(self, names: Names) -> None:
        others: list[Wait] = []
        while True:
            with self._changed:
                waits = self._by_group[names]
                waits.read_later(others)
                if (pause := waits.due_in()) is None:
                    del self._by_group[names]
                    return
                self._changed.wait(pause)
                due = waits.take_due()
            others = self._run(read_due(names, due))
