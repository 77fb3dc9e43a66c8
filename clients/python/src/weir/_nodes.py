"""The connections to the nodes, and the attempts of a call at one after the other."""

import base64
import logging
import random
import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from typing import Any

import grpc
from google.protobuf.message import Message

from ._errors import Error, Unavailable, UnknownOutcome, error_of
from ._proxy import may_use_proxy, proxy_hint
from .v1 import cluster_pb2_grpc, groups_pb2_grpc, streams_pb2_grpc

log = logging.getLogger("weir")

# Above the largest entry that a node can be configured for.
MESSAGE_BYTES_MAX = 72 << 20

# In seconds. The time doubles after each attempt that has used it up, for a slow line or a busy cluster.
_FIRST_ATTEMPT = 2.0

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
        self.connected_at = time.monotonic()
        self.streams = streams_pb2_grpc.StreamsStub(self.channel)
        self.groups = groups_pb2_grpc.GroupsStub(self.channel)
        self.cluster = cluster_pb2_grpc.ClusterStub(self.channel)


Method = Callable[[Node], Any]
Metadata = tuple[tuple[str, str], ...]


@dataclass
class Attempts:
    """What the attempts of one call share."""

    may_have_happened: bool = False
    may_retry: bool = True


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
        self._all = [Node(address, tls, proxy) for address in addresses]
        self.current = self._all[0]
        self.timeout = timeout
        self._has_answer = False
        self._is_closed = False
        login = base64.b64encode(f"{user or 'default'}:{password or ''}".encode()).decode()
        self._login: Metadata = (("authorization", f"Basic {login}"),) if user or password else ()
        self.metadata: Metadata = self._login
        self._cluster: str | None = None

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

    def note_failure(self, node: Node, failure: grpc.RpcError) -> Error:
        """Leaves a node that doesn't serve. Calls that fail there together move on by one node only."""
        error = error_of(failure)
        if error.is_temporary and not error.reason and node.may_use_proxy:
            error = Error(f"{error}{proxy_hint()}", error.code)
        if error.is_temporary and error.reason != "OVERLOADED" and node is self.current:
            log.info("leaving the node %s: %s", node.address, error)
            self.current = self._all[(self._all.index(node) + 1) % len(self._all)]
            # The only address may be that of a load balancer, which gives a new connection to another node.
            if node is self.current and not self._is_closed and time.monotonic() - node.connected_at >= _RECONNECT_AFTER:
                node.connect()
        return error

    def call(self, method: Method, request: Message, *, repeatable: bool, attempts: Attempts | None = None) -> Any:  # noqa: ANN401
        """Sends a request until a node answers it, or it must not be sent again."""
        attempts = attempts or Attempts()
        deadline = time.monotonic() + self.timeout
        limit = _FIRST_ATTEMPT
        for pause in pauses():
            node = self.current
            began = time.monotonic()
            timeout = min(limit, deadline - began)
            is_sent = False
            try:
                if not (repeatable and self._has_answer):
                    self._probe(node, timeout)
                if not repeatable:
                    timeout = deadline - time.monotonic()
                is_sent = True
                return self._send(method(node), request, timeout)
            except grpc.RpcError as failure:
                error = self.note_failure(node, failure)
            outcome = error.metadata.get("outcome", "UNKNOWN" if error.is_temporary else "NONE")
            attempts.may_have_happened |= is_sent and outcome != "NONE"
            may_repeat = attempts.may_retry and error.is_temporary and (repeatable or not attempts.may_have_happened)
            if not may_repeat or time.monotonic() + pause >= deadline:
                break
            if time.monotonic() - began > limit / 2:
                limit *= 2
            time.sleep(pause)
        if attempts.may_have_happened:
            raise UnknownOutcome.after(error, "no node has confirmed the call, which may have taken effect")
        summary = "no node has served the call in time" if self._has_answer else _NEVER_REACHED
        raise Unavailable.after(error, summary) if error.is_temporary else error

    def _probe(self, node: Node, timeout: float) -> None:
        """grpcio doesn't say whether a failed call was sent, so a node must first show that it is there."""
        check = node.channel.unary_unary("/grpc.health.v1.Health/Check", bytes, bytes)
        self._send(check, b"", timeout)
        self._has_answer = True

    def _send(self, stub: Any, request: Message | bytes, timeout: float) -> Any:  # noqa: ANN401
        # A method with a stream of responses returns its call at once.
        if not hasattr(stub, "with_call"):
            return stub(request, timeout=timeout, metadata=self.metadata)
        response, call = stub.with_call(request, timeout=timeout, metadata=self.metadata)
        self.note_cluster(call.initial_metadata())
        return response


def pauses() -> Iterator[float]:
    """The seconds between attempts. They vary, so that clients don't return together."""
    pause = 0.05
    while True:
        yield random.uniform(pause / 2, pause)
        pause = min(2 * pause, 1)
