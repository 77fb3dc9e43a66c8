"""The connections to the nodes, and the attempts of a call at one after the other."""

import base64
import logging
import os
import random
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any

import grpc
from google.protobuf.message import Message

from ._errors import Error, Failure, Unavailable, UnknownOutcome, error_of
from ._forks import pollers
from ._process import prepare_for_grpc
from ._proxy import may_use_proxy, proxy_hint
from .v1 import cluster_pb2_grpc, groups_pb2_grpc, streams_pb2_grpc

log = logging.getLogger("weir")

# Above the largest entry that a node can be configured for.
MESSAGE_BYTES_MAX = 72 << 20

# In seconds. The time doubles after each attempt that has used it up, for a slow line or a busy cluster.
FIRST_ATTEMPT = 2.0

# The seconds for which a client with one address keeps a new connection whose calls fail.
_RECONNECT_AFTER = 1.0

_NEVER_REACHED = "no node has answered; check TLS, and that these are gRPC ports (6381, not 6379)"

_CHANNEL_OPTIONS = [
    ("grpc.max_receive_message_length", MESSAGE_BYTES_MAX),
    # Only a ping shows that the node of a call without a deadline is frozen.
    ("grpc.keepalive_time_ms", 2000),
    ("grpc.keepalive_timeout_ms", 5000),
    ("grpc.http2.ping_timeout_ms", 5000),
    ("grpc.http2.max_pings_without_data", 0),
    # grpcio takes this for the timeout of connecting.
    ("grpc.min_reconnect_backoff_ms", 5000),
    ("grpc.max_reconnect_backoff_ms", 1000),
    # Otherwise a new channel would share the connection of an old one.
    ("grpc.use_local_subchannel_pool", 1),
]


@dataclass(frozen=True)
class Tls:
    """Certificates in PEM. Without `ca`, the usual public authorities are trusted."""

    ca: bytes | None = None
    cert: bytes | None = None
    key: bytes | None = field(default=None, repr=False)


class Node:
    """The generated stubs for one node."""

    def __init__(self, address: str, tls: Tls | None, proxy: bool = True) -> None:
        self.address = address
        self.may_use_proxy = proxy and may_use_proxy(address)
        self._tls = tls
        self.connect()

    def connect(self) -> None:
        """Makes a new channel. Calls that are under way keep the old one, which closes after the last of them."""
        options = [*_CHANNEL_OPTIONS, ("grpc.enable_http_proxy", int(self.may_use_proxy))]
        if self._tls:
            credentials = grpc.ssl_channel_credentials(self._tls.ca, self._tls.key, self._tls.cert)
            self.channel = grpc.secure_channel(self.address, credentials, options)
        else:
            self.channel = grpc.insecure_channel(self.address, options)
        pollers.add(self.channel)
        self.connected_at = time.monotonic()
        self.streams = streams_pb2_grpc.StreamsStub(self.channel)
        self.groups = groups_pb2_grpc.GroupsStub(self.channel)
        self.cluster = cluster_pb2_grpc.ClusterStub(self.channel)


Method = Callable[[Node], Any]
Metadata = tuple[tuple[str, str], ...]


class Nodes:
    """All calls go to one node, until it fails."""

    def __init__(
        self,
        addresses: Sequence[str],
        user: str | None,
        password: str | None,
        tls: Tls | None,
        timeout: float,
        proxy: bool,
    ) -> None:
        if not addresses or any("://" in address or ":" not in address for address in addresses):
            raise ValueError("name the gRPC ports of the nodes, such as '127.0.0.1:6381,127.0.0.1:6391'")
        prepare_for_grpc()
        self._connect: Callable[[], list[Node]] = lambda: [Node(address, tls, proxy) for address in addresses]
        self._all = self._connect()
        self._current = self._all[0]
        self._process = os.getpid()
        self._of_parents: list[Node] = []
        self.timeout = timeout
        self._has_answer = False
        self._is_closed = False
        login = base64.b64encode(f"{user or 'default'}:{password or ''}".encode()).decode()
        self._login: Metadata = (("authorization", f"Basic {login}"),) if user or password else ()
        self.metadata: Metadata = self._login
        self._cluster: str | None = None

    @property
    def current(self) -> Node:
        prepare_for_grpc()
        if self._process != os.getpid():
            # The locks of inherited channels may be held by threads that a child lacks, so it must not even free them.
            self._of_parents += self._all
            self._all = self._connect()
            self._current = self._all[0]
            self._process = os.getpid()
        return self._current

    def note_cluster(self, response_metadata: Metadata | None) -> None:
        """Learns which cluster has answered. The clusters that it has fenced will refuse this client's calls."""
        said = dict(response_metadata or ())
        if fences := said.get("weir-fences"):
            self.metadata = (*self._login, ("weir-fences", fences))
        cluster = said.get("weir-cluster", self._cluster)
        if self._cluster not in (None, cluster):
            log.warning("the client now talks to cluster %s, and no longer to %s", cluster, self._cluster)
        self._cluster = cluster

    def close(self) -> None:
        self._is_closed = True
        for node in self._all:
            node.channel.close()

    def note_failure(self, node: Node, failure: grpc.RpcError | Error) -> Error:
        """Leaves a node that doesn't serve. Calls that fail there together move on by one node only."""
        error = failure if isinstance(failure, Error) else error_of(failure)
        if error.is_temporary and not error.reason and node.may_use_proxy:
            error = Error(f"{error}{proxy_hint()}", error.code)
        if error.is_temporary and error.reason != "OVERLOADED" and node is self.current:
            _log_beside(f"leaving the node {node.address}: {error}")
            self._current = self._all[(self._all.index(node) + 1) % len(self._all)]
            # The only address may be that of a load balancer, which gives a new connection to another node.
            if node is self.current and not self._is_closed and time.monotonic() - node.connected_at >= _RECONNECT_AFTER:
                node.connect()
        return error

    def call(self, method: Method, request: Message, *, repeatable: bool) -> Any:  # noqa: ANN401
        """Sends a request until a node answers it, or it must not be sent again."""
        deadline = time.monotonic() + self.timeout
        limit = FIRST_ATTEMPT
        may_have_happened = False
        for pause in pauses():
            began = time.monotonic()
            response = self.once(method, request, min(limit, deadline - began), None if repeatable else deadline)
            if not isinstance(response, Failure):
                return response
            may_have_happened |= response.may_have_happened
            may_repeat = response.error.is_temporary and (repeatable or not may_have_happened)
            if not may_repeat or time.monotonic() + pause >= deadline:
                break
            if time.monotonic() - began > limit / 2:
                limit *= 2
            time.sleep(pause)
        raise self.last_error(Failure(response.error, may_have_happened))

    def once(self, method: Method, request: Message, limit: float, deadline: float | None = None) -> Any:  # noqa: ANN401
        """One attempt, which returns the response or a `Failure`.

        A request that can't be repeated has a `deadline`, and the limit is then for reaching the node.
        """
        node = self.current
        is_sent = False
        try:
            if deadline or not self._has_answer:
                self._probe(node, limit)
            is_sent = True
            return self._send(method(node), request, deadline - time.monotonic() if deadline else limit)
        except grpc.RpcError as failure:
            error = self.note_failure(node, failure)
        return Failure.of(error) if is_sent else Failure(error, may_have_happened=False)

    def last_error(self, failure: Failure) -> Error:
        """The error of a whole call, from that of its last attempt."""
        error = failure.error
        if failure.may_have_happened:
            return UnknownOutcome.after(error, "no node has confirmed the call, which may have taken effect")
        summary = "no node has served the call in time" if self._has_answer else _NEVER_REACHED
        return Unavailable.after(error, summary) if error.is_temporary else error

    def _probe(self, node: Node, timeout: float) -> None:
        """grpcio doesn't say whether a failed call was sent, so a node must first show that it is there."""
        check = node.channel.unary_unary("/grpc.health.v1.Health/Check", bytes, bytes)
        self._send(check, b"", timeout)
        self._has_answer = True

    def _send(self, stub: Any, request: Message | bytes, timeout: float) -> Any:  # noqa: ANN401
        # A method with a stream of responses returns its call at once.
        if not hasattr(stub, "with_call"):
            return stub(request, timeout=timeout, metadata=self.metadata)
        if pollers.parks_at_fork:
            # A blocking call would poll on this thread, which a fork cannot park.
            call = stub.future(request, timeout=timeout, metadata=self.metadata)
            response = call.result()
        else:
            response, call = stub.with_call(request, timeout=timeout, metadata=self.metadata)
        self.note_cluster(call.initial_metadata())
        return response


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
