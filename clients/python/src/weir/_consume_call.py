"""`ConsumeCall`: one `Consume` call, with its credit and the settlements that it has yet to answer. It has no lock."""

from collections.abc import Sequence
from queue import SimpleQueue
from typing import Any

from ._nodes import Metadata, Node
from .v1 import groups_pb2

Results = SimpleQueue[Sequence[int]]
"""Gets the results of one batch of settlements. They are empty if the call has ended without them."""


class ConsumeCall:
    def __init__(self, node: Node, first: groups_pb2.ConsumeRequest, metadata: Metadata) -> None:
        self._requests: SimpleQueue[groups_pb2.ConsumeRequest | None] = SimpleQueue()
        self._requests.put(first)
        # How many more entries the node may deliver.
        self._credit = first.credit_entries
        self._results: Results | None = None
        self._is_accepted = False
        self._has_stopped = False
        self.responses: Any = node.groups.Consume(iter(self._requests.get, None), metadata=metadata)

    @property
    def is_done(self) -> bool:
        return self._has_stopped and not self._results

    def note(self, response: groups_pb2.ConsumeResponse) -> None:
        self._is_accepted = True
        self._has_stopped |= response.stopped
        self._credit -= len(response.deliveries)
        if response.results:
            self._answer(response.results)

    def offer(self, free_count: int, settlements: list[groups_pb2.Settlement]) -> Results | None:
        """Raises the credit to the number of free places. Returns None if it has not sent the settlements with it."""
        credit = max(free_count - self._credit, 0)
        self._credit += credit
        if settlements and self._is_accepted and not (self._results or self._has_stopped):
            self._results = SimpleQueue()
            self._requests.put(groups_pb2.ConsumeRequest(credit_entries=credit, settlements=settlements))
            return self._results
        if credit:
            self._requests.put(groups_pb2.ConsumeRequest(credit_entries=credit))
        return None

    def stop(self) -> None:
        self._requests.put(groups_pb2.ConsumeRequest(stop=True))

    def end(self) -> None:
        self._requests.put(None)
        self.responses.cancel()
        self._answer(())

    def _answer(self, results: Sequence[int]) -> None:
        if self._results:
            self._results.put(results)
        self._results = None
