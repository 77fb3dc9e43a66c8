"""The choice of a node, and the attempts of a call at one node after the other. A transport performs their steps."""

import logging
import random
import re
import threading
import time
from collections.abc import Callable, Generator, Iterable, Iterator
from contextlib import suppress
from types import ModuleType
from typing import Any, NamedTuple, TypeVar

import grpc
from google.protobuf.message import Message

from ._errors import (
    Error,
    Failure,
    Unavailable,
    UnknownOutcome,
    error_of,
)
from ._leaders import PROBE_TIMEOUT, Leaders
from ._node import Node
from ._proxy import proxy_hint
from ._settings import Settings
from .v1.types_pb2 import Leader

log = logging.getLogger("weir")

# In seconds. The time doubles after each attempt that has used it up, for a slow line or a busy cluster.
FIRST_ATTEMPT = 2.0

# The seconds for which a client with one address keeps a new connection whose calls fail.
_RECONNECT_AFTER = 1.0

# The request of the health check.
_PROBE = b""

# The previous release, and its format. Older nodes would ignore the newer fields of a request.
_OLDEST_RELEASE = "0.9.0"
_OLDEST_FORMAT = 18

_INCONCLUSIVE = "the reply to an attempt was lost, and the repeated call can't tell whether that attempt has taken effect"
_NEVER_REACHED = "no node has answered; check TLS, and that these are gRPC ports (6381, not 6379)"

_T = TypeVar("_T")
Method = Callable[[Node], Any]
Headers = Iterable[tuple[str, str]] | None


class Call(NamedTuple):
    """A unary call. Only a `repeatable` one is sent again after an attempt that may have taken effect."""

    method: Method
    request: Message
    repeatable: bool
    may_share: bool = False
    """Whether it is a small read or write that first tries to share a call with others."""
    is_conclusive: Callable[[Any], bool] = lambda _: True
    """Whether a response tells what has happened, even if an earlier attempt has taken effect."""


class Send(NamedTuple):
    """One request to one node."""

    node: Node
    stub: Any
    request: Message | bytes
    timeout: float


Step = Send | float
"""A number is a pause in seconds."""
Steps = Generator[Step, Any, _T]
Calls = Generator[Call, Any, _T]


class Nodes:
    """A call goes to the leader of its stream, if that is known and answers. All others go to one node, until it fails."""

    def __init__(self, settings: Settings, api: ModuleType) -> None:
        self._settings = settings
        self._api = api
        self._all: list[Node] = []
        self._index = 0
        self._leaders = Leaders(settings.addresses)
        self.start_probe: Callable[[Send], None] = lambda _: None
        """Set by the transport, which sends the request in the background, and passes the response's headers to `note_probe`."""
        self.timeout = settings.timeout
        self.batch_limit = min(FIRST_ATTEMPT, self.timeout / 4)
        """The least seconds for a batch of small calls that may be repeated."""
        self._has_answer = False
        self._served: set[type] = set()
        """The types of the requests that have worked. Each method has a type of its own."""
        self._is_closed = False
        self._metadata = settings.login
        self._cluster: str | None = None
        self._format = 0
        """That of the cluster; 0 until a node has named it."""

    def connect(self) -> list[Node]:
        """Makes new connections, and returns the earlier ones."""
        earlier = self._all
        self._all = [Node(address, self._settings, self._api) for address in self._settings.addresses]
        return earlier

    @property
    def current(self) -> Node:
        if self._is_closed:
            raise ValueError("the client is closed")
        return self._all[self._index]

    def metadata_for(self, node: Node) -> tuple[tuple[str, str], ...]:
        """A call to any but the current node names the expected cluster, since its address may now belong to another one."""
        if node.address == self._settings.addresses[self._index] or not self._cluster:
            return self._metadata
        return (*self._metadata, ("weir-expected-cluster", self._cluster))

    def leader_of(self, stream: str | bytes) -> str:
        """The address of the stream's leader; empty if the client knows none that it reaches. It then begins to look for one."""
        if (node_id := self._leaders.leader_id(stream)) is None:
            return ""
        if not (address := self._leaders.address_of(node_id)) and not self._is_closed:
            for node in map(self._node_with, self._leaders.take_due_probes(time.monotonic())):
                self.start_probe(Send(node, node.health_check, _PROBE, PROBE_TIMEOUT))
        return address

    def node_at(self, leader: str) -> Node:
        """The node for a result of `leader_of`. That is the current one if the leader has failed since."""
        # This raises if the client is closed, also when the leader is chosen.
        current = self.current
        return self._node_with(leader) if leader and self._leaders.is_reached(leader) else current

    def node_for(self, stream: str | bytes) -> Node:
        return self.node_at(self.leader_of(stream) if stream else "")

    def _node_with(self, address: str) -> Node:
        return self._all[self._settings.addresses.index(address)]

    def note_leaders(self, leaders: Iterable[Leader]) -> None:
        now = time.monotonic()
        for leader in leaders:
            self._leaders.note_leader(leader.first_slot, leader.last_slot, leader.node_id, now)

    def note_headers(self, node: Node, headers: Headers) -> None:
        """Learns which cluster and node have answered. The clusters that it has fenced will refuse this client's calls."""
        said = dict(iter(headers or ()))
        if said:
            self._format = int(said.get("weir-format", 0))
        if fences := said.get("weir-fences"):
            self._metadata = (*self._settings.login, ("weir-fences", fences))
        cluster = said.get("weir-cluster", self._cluster)
        if self._cluster not in (None, cluster):
            log.warning("the client now talks to cluster %s, and no longer to %s", cluster, self._cluster)
            self._leaders = Leaders(self._settings.addresses)
        self._cluster = cluster
        self._note_node(node, said)
        if leader := said.get("weir-leader"):
            first_slot, last_slot, node_id = map(int, re.split("[-=]", leader))
            self._leaders.note_leader(first_slot, last_slot, node_id, time.monotonic())

    def note_served(self, *request_types: type) -> None:
        """Records a response. The first one, which precedes every write, must come from a cluster that is new enough."""
        if not self._served and self._format < _OLDEST_FORMAT:
            # A node names no format, or the first one, until it has learnt that of its cluster.
            if self._format <= 1:
                raise Error(f"the node is starting, or runs a version before {_OLDEST_RELEASE}")
            message = f"the cluster's format is {self._format}: upgrade all nodes to {_OLDEST_RELEASE} or later, then run `weir upgrade finish`"
            raise Error(message, grpc.StatusCode.FAILED_PRECONDITION, "FORMAT_TOO_OLD")
        self._served.update(request_types)

    def note_probe(self, node: Node, headers: Headers) -> None:
        """A probe changes nothing else, since its address may be that of another cluster."""
        self._note_node(node, dict(iter(headers or ())))

    def _note_node(self, node: Node, said: dict[str, str]) -> None:
        if "weir-node" in said and said.get("weir-cluster") == self._cluster:
            self._leaders.note_answer(node.address, int(said["weir-node"]), time.monotonic())

    def close(self) -> list[Any]:
        """Returns the channels, for the caller to close."""
        self._is_closed = True
        return [channel for node in self._all for channel in node.channels]

    def note_failure(self, node: Node, failure: grpc.RpcError | Error, request_type: type) -> Error:
        """Leaves a node that doesn't serve. Calls that fail there together move on by one node only."""
        error = failure if isinstance(failure, Error) else error_of(failure)
        # A proxy that restarts may answer 404, which gRPC turns into this code. A node sends it with a reason.
        if error.code == grpc.StatusCode.UNIMPLEMENTED and not error.reason and request_type in self._served:
            error = Error(f"a proxy has no route for this call: {error}", metadata={"outcome": "NONE"})
        if error.is_temporary and not error.reason and node.may_use_proxy:
            error = Error(f"{error}{proxy_hint()}", error.code, metadata=error.metadata)
        if not error.is_temporary or error.reason == "OVERLOADED":
            return error
        self._leaders.note_failure(node.address, time.monotonic())
        index = self._index
        if node is self._all[index] and not self._is_closed:
            _log_beside(f"leaving the node {node.address}: {error}")
            self._index = (index + 1) % len(self._all)
            # The only address may be that of a load balancer, which gives a new connection to another node. Open calls go on.
            if len(self._all) == 1 and time.monotonic() - node.connected_at >= _RECONNECT_AFTER:
                self.connect()
        return error

    def check_retry_of_read(self, node: Node, failure: grpc.RpcError | Error, request_type: type, deadline: float) -> None:
        """Raises the error of a read, unless it may go on at another node."""
        error = self.note_failure(node, failure, request_type)
        if not error.is_temporary:
            raise error from None
        if time.monotonic() >= deadline:
            raise Unavailable.after(error, "no node has served the read in time") from None

    def attempts(self, call: Call, deadline: float, *, may_have_happened: bool = False) -> Steps[Any]:
        """Sends a request until a node answers it, or it must not be sent again. It `may_have_happened` in a batch before."""
        method, request, repeatable, _, is_conclusive = call
        limit = FIRST_ATTEMPT
        for pause in pauses():
            began = time.monotonic()
            node = self.node_for(_stream_in(request))
            response = yield from self.once(node, method(node), request, min(limit, deadline - began), None if repeatable else deadline)
            if not isinstance(response, Failure):
                if may_have_happened and not is_conclusive(response):
                    raise UnknownOutcome(_INCONCLUSIVE, grpc.StatusCode.UNAVAILABLE)
                return response
            may_have_happened |= response.may_have_happened
            may_repeat = response.error.is_temporary and (repeatable or not may_have_happened)
            if not may_repeat or time.monotonic() + pause >= deadline:
                break
            if time.monotonic() - began > limit / 2:
                limit *= 2
            yield pause
        raise self.last_error(Failure(response.error, may_have_happened))

    def once(self, node: Node, stub: Any, request: Message, limit: float, deadline: float | None = None) -> Steps[Any]:  # noqa: ANN401
        """One attempt, which returns the response or a `Failure`.

        A request that can't be repeated has a `deadline`, and the limit is then for reaching the node.
        """
        is_sent = False
        try:
            if deadline or not self._has_answer:
                yield from self._probe(node, limit)
            is_sent = True
            response = yield Send(node, stub, request, deadline - time.monotonic() if deadline else limit)
        except (grpc.RpcError, Error) as failure:
            error = self.note_failure(node, failure, type(request if is_sent else _PROBE))
            return Failure.of(error) if is_sent else Failure(error, may_have_happened=False)
        self.note_served(type(request))
        return response

    def last_error(self, failure: Failure) -> Error:
        """The error of a whole call, from that of its last attempt."""
        error = failure.error
        if failure.may_have_happened:
            return UnknownOutcome.after(error, "no node has confirmed the call, which may have taken effect")
        summary = "no node has served the call in time" if self._has_answer else _NEVER_REACHED
        return Unavailable.after(error, summary) if error.is_temporary else error

    def _probe(self, node: Node, timeout: float) -> Steps[None]:
        """grpcio doesn't say whether a failed call was sent, so a node must first show that it is there."""
        yield Send(node, node.health_check, _PROBE, timeout)
        self.note_served(type(_PROBE))
        self._has_answer = True


def _stream_in(request: Message) -> str | bytes:
    """Empty for a request about no stream. The streams of an `AppendMultiRequest` share their slot."""
    about = next(iter(getattr(request, "appends", ())), request)
    return getattr(about, "stream", "")


def _log_beside(message: str) -> None:
    """A handler that appends log records holds its lock meanwhile, so the thread that sends them must not wait for that."""
    if log.isEnabledFor(logging.INFO):
        # No thread can start while the interpreter exits.
        with suppress(RuntimeError):
            threading.Thread(target=log.info, args=[message], name="weir-log", daemon=True).start()


def pauses() -> Iterator[float]:
    """The seconds between attempts. They vary, so that clients don't return together."""
    pause = 0.05
    while True:
        yield random.uniform(pause / 2, pause)
        pause = min(2 * pause, 1)
