"""`Group`: creating a consumer group, and its workers."""

import socket
from collections.abc import Sequence
from typing import Self

from ._consumer import Consumer
from ._entry import Seconds, ms
from ._errors import Error
from ._nodes import Nodes
from ._worker import Handler, Worker
from .v1 import groups_pb2


class Group:
    """A consumer group, from `Client.group`."""

    def __init__(self, nodes: Nodes, stream: str, name: str) -> None:
        self._nodes = nodes
        self.stream = stream
        self.name = name

    def create(
        self,
        *,
        ack_wait: Seconds = 30,
        backoff: Sequence[Seconds] = (),
        max_deliver: int = 0,
        dead_letter: str = "",
        protect: bool = False,
        order_by: str = "",
        max_pending: int = 0,
        jitter_percent: int = 0,
        fair_by: str = "",
        per_key: int = 0,
        rate: tuple[int, Seconds] = (0, 0),
        max_backlog: int = 0,
        from_end: bool = False,
        exist_ok: bool = False,
    ) -> Self:
        """Creates the group and its stream, unless it exists with this policy. Every worker may call it at its start.

        The options are those of `XGROUP SETPOLICY`, and 0 is no limit. `dead_letter` is `{STREAM}:dead` by default.
        A group with another policy is an error, or stays as it is with `exist_ok`.
        """
        if max_deliver and not dead_letter:
            dead_letter = f"{self.stream}:dead" if "}" in self.stream else f"{{{self.stream}}}:dead"
        controls = groups_pb2.Controls(order_by=order_by, pending_max=max_pending, jitter_percent=jitter_percent)
        quotas = groups_pb2.Quotas(
            fair_by=fair_by, per_key=per_key, rate_deliveries=rate[0], rate_window_ms=ms(rate[1]), backlog_max=max_backlog
        )
        policy = groups_pb2.Policy(
            ack_wait_ms=ms(ack_wait),
            backoff_ms=map(ms, backoff),
            deliveries_max=max_deliver,
            dead_letter_stream=dead_letter,
            protect=protect,
            # Unset, they accept what an operator has added.
            controls=controls if controls.ByteSize() else None,
            quotas=quotas if quotas.ByteSize() else None,
        )
        position = groups_pb2.Position(end=True) if from_end else None
        request = groups_pb2.CreateGroupRequest(stream=self.stream, group=self.name, policy=policy, position=position)
        try:
            self._nodes.call(lambda node: node.groups.CreateGroup, request, repeatable=True)
        except Error as error:
            if not (exist_ok and error.reason == "GROUP_EXISTS"):
                raise
        return self

    def worker(self, handler: Handler, *, concurrency: int = 1, name: str = "", drain_timeout: Seconds = 25) -> Worker:
        """A worker that runs `handler` for up to `concurrency` entries at a time.

        `name` is that of its consumer, by default the host's. A stopping worker gives its handlers `drain_timeout`.
        """
        if concurrency < 1:
            raise ValueError("concurrency must be at least 1")
        consumer = Consumer(self._nodes, self.stream, self.name, name or socket.gethostname(), concurrency)
        return Worker(consumer, handler, ms(drain_timeout) / 1000)
