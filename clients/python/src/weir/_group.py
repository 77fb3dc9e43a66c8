"""`Group`: declaring and inspecting a consumer group, and its workers."""

import socket
from functools import partial
from typing import NamedTuple, Self, Unpack

from ._batches import Batches, BatchHandler
from ._consumer import Consumer
from ._entry import Seconds, ms
from ._errors import Error
from ._handlers import Handler, for_single_jobs, is_async
from ._nodes import Nodes, log
from ._policy import Options, patch_of, policy_of
from ._worker import Worker
from .v1 import groups_pb2


class Depth(NamedTuple):
    """The numbers of a group's entries that are not finished."""

    waiting: int
    """Not delivered yet."""
    pending: int
    """With a worker, or waiting for a retry."""
    dead: int
    """The length of the dead-letter stream, which other groups may share."""


class Redriven(NamedTuple):
    redriven: int
    kept: int
    """Dead letters that stay, because their entries no longer exist."""


class Group:
    """A consumer group, from `Client.group`."""

    def __init__(self, nodes: Nodes, stream: str, name: str) -> None:
        self._nodes = nodes
        self.stream = stream
        self.name = name

    def declare(self, *, keep_finished: Seconds | None = None, from_end: bool = False, **options: Unpack[Options]) -> Self:
        """Creates the group and its stream, or sets these options and keeps all others. Every worker may call it at its start.

        It writes nothing if they match. A new group gets the dead-letter stream `{STREAM}:dead`, and with `from_end` skips
        the entries that exist. `keep_finished` removes finished entries that long after their append, and is refused while
        another group of the stream lacks `protect`.
        """
        request = groups_pb2.DeclareGroupRequest(
            stream=self.stream,
            group=self.name,
            patch=patch_of(options),
            position=groups_pb2.Position(end=True) if from_end else None,
            keep_finished_ms=None if keep_finished is None else ms(keep_finished),
        )
        try:
            warnings = self._nodes.call(lambda node: node.groups.DeclareGroup, request, repeatable=True).warnings
        except Error as error:
            if error.reason != "NO_SUCH_METHOD":
                raise
            self.create(from_end=from_end, exist_ok=True, **options)
            warnings = ["the node is too old for `declare`, which only creates a missing group"]
        for warning in warnings:
            log.warning("group %s of %s: %s", self.name, self.stream, warning)
        return self

    def create(self, *, from_end: bool = False, exist_ok: bool = False, **options: Unpack[Options]) -> Self:
        """Creates the group and its stream, unless it exists with this policy.

        With `max_deliver`, `dead_letter` is `{STREAM}:dead` by default. A group with another policy is an error, or stays as
        it is with `exist_ok`.
        """
        policy = policy_of(options)
        if policy.deliveries_max and not policy.dead_letter_stream:
            policy.dead_letter_stream = f"{self.stream}:dead" if "}" in self.stream else f"{{{self.stream}}}:dead"
        position = groups_pb2.Position(end=True) if from_end else None
        request = groups_pb2.CreateGroupRequest(stream=self.stream, group=self.name, policy=policy, position=position)
        try:
            self._nodes.call(lambda node: node.groups.CreateGroup, request, repeatable=True)
        except Error as error:
            if not (exist_ok and error.reason == "GROUP_EXISTS"):
                raise
        return self

    def depth(self) -> Depth:
        request = groups_pb2.GetGroupRequest(stream=self.stream, group=self.name)
        group = self._nodes.call(lambda node: node.groups.GetGroup, request, repeatable=True)
        return Depth(group.lag, group.pending_count, group.dead_letters_count)

    def redrive(self, *, add_missing: bool = False) -> Redriven:
        """Gives all its dead letters back to the group.

        `add_missing` appends entries anew that no longer exist. All groups of the stream then get them.
        """
        request = groups_pb2.RedriveRequest(stream=self.stream, group=self.name, all=True, add_missing=add_missing)
        total = Redriven(0, 0)
        while True:
            step = self._nodes.call(lambda node: node.groups.Redrive, request, repeatable=False)
            total = Redriven(total.redriven + step.redriven, total.kept + step.kept)
            if not step.next_page_token:
                return total
            request.page_token = step.next_page_token

    def worker(
        self, handler: Handler, *, concurrency: int = 1, name: str = "", timeout: Seconds = 0, drain_timeout: Seconds = 25
    ) -> Worker:
        """A worker that runs `handler` for up to `concurrency` entries at a time.

        `name` is that of its consumer, by default the host's. A handler that takes longer than `timeout` has failed; 0 is no
        limit. A stopping worker gives its handlers `drain_timeout`.
        """
        if concurrency < 1:
            raise ValueError("concurrency must be at least 1")
        consumer = self._consumer(name, concurrency)
        start_handlers = partial(for_single_jobs, consumer, handler)
        return Worker(consumer, start_handlers, is_async(handler), ms(timeout) / 1000 or None, ms(drain_timeout) / 1000)

    def batch_worker(
        self, handler: BatchHandler, *, size: int = 100, max_wait: Seconds = 1, name: str = "", drain_timeout: Seconds = 25
    ) -> Worker:
        """A worker that calls `handler` with a list of jobs, once it has `size` of them or the first has waited `max_wait`.

        The handler's outcome counts for all of them. After a failure each comes again alone, so a bad one fails only itself.
        """
        if size < 1:
            raise ValueError("size must be at least 1")
        consumer = self._consumer(name, size)
        start_handlers = partial(Batches, consumer, handler, ms(max_wait) / 1000)
        return Worker(consumer, start_handlers, is_async(handler), None, ms(drain_timeout) / 1000)

    def _consumer(self, name: str, concurrency: int) -> Consumer:
        return Consumer(self._nodes, self.stream, self.name, name or socket.gethostname(), concurrency)
