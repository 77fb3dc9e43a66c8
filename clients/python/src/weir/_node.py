"""`Node`: the connections to one node."""

import inspect
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from functools import cached_property
from types import ModuleType
from typing import Any

import grpc

from ._forks import pollers
from ._proxy import may_use_proxy
from ._settings import Settings
from .v1 import (
    calls_pb2_grpc,
    cluster_pb2_grpc,
    groups_pb2_grpc,
    reads_pb2_grpc,
    streams_pb2_grpc,
)
from .v1.calls_pb2 import CallManyRequest, CallManyResponse
from .v1.streams_pb2 import AppendManyRequest, AppendManyResponse

# Above the largest entry that a node can be configured for.
MESSAGE_BYTES_MAX = 72 << 20

# The most streaming calls on one connection. By default, HAProxy allows 100 calls, and nginx 128.
_OPEN_CALLS_MAX = 64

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
    # A node that restarts may get a new address. By default, its name is looked up only every 30 s.
    ("grpc.dns_min_time_between_resolutions_ms", 500),
    # One name may stand for all nodes, and a new connection must not always go to the first.
    ("grpc.service_config", '{"loadBalancingConfig": [{"pick_first": {"shuffleAddressList": true}}]}'),
    # Otherwise a new channel would share the connection of an old one.
    ("grpc.use_local_subchannel_pool", 1),
    # Closes the connections that only a burst has needed.
    ("grpc.client_idle_timeout_ms", 60_000),
]


class Connection:
    """The generated stubs on one channel."""

    def __init__(self, channel: Any) -> None:  # noqa: ANN401
        self.channel = channel
        self.streams = streams_pb2_grpc.StreamsStub(channel)
        self.groups = groups_pb2_grpc.GroupsStub(channel)
        self.cluster = cluster_pb2_grpc.ClusterStub(channel)
        self.reads = reads_pb2_grpc.ReadsStub(channel)
        self.calls = calls_pb2_grpc.CallsStub(channel)
        self.open_calls_count = 0


class Node(Connection):
    """Its own stubs are for unary calls. `api` is the module `grpc` or `grpc.aio`."""

    def __init__(self, address: str, settings: Settings, api: ModuleType) -> None:
        self.address = address
        self.may_use_proxy = settings.proxy and may_use_proxy(address)
        self.connected_at = time.monotonic()
        self._tls = settings.tls
        self._new_channel = api.secure_channel if self._tls else api.insecure_channel
        self._streaming: list[Connection] = []
        # The garbage collector may end a read while its thread holds this lock.
        self._counting = threading.RLock()
        super().__init__(self._open(self._new_channel))

    @property
    def channels(self) -> list[Any]:
        return [it.channel for it in (self, *self._streaming)]

    @property
    def health_check(self) -> Any:  # noqa: ANN401
        """Its request is empty bytes."""
        return self.channel.unary_unary("/grpc.health.v1.Health/Check", bytes, bytes)

    @cached_property
    def append_many(self) -> Any:  # noqa: ANN401
        """As a unary method: with one request, it has one response."""
        return self.channel.unary_unary("/weir.v1.Streams/AppendMany", AppendManyRequest.SerializeToString, AppendManyResponse.FromString)

    @cached_property
    def call_many(self) -> Any:  # noqa: ANN401
        """As a unary method, too."""
        return self.channel.unary_unary("/weir.v1.Calls/CallMany", CallManyRequest.SerializeToString, CallManyResponse.FromString)

    @contextmanager
    def streaming(self) -> Iterator[Connection]:
        """A connection with room for one more streaming call."""
        with self._counting:
            connection = next((it for it in self._streaming if it.open_calls_count < _OPEN_CALLS_MAX), None)
            if not connection:
                # OpenTelemetry's wrapper would turn each call into a generator, which has no headers and can't be cancelled.
                connection = Connection(self._open(inspect.unwrap(self._new_channel)))
                self._streaming.append(connection)
            connection.open_calls_count += 1
        try:
            yield connection
        finally:
            with self._counting:
                connection.open_calls_count -= 1

    def _open(self, new_channel: Any) -> Any:  # noqa: ANN401
        options = [*_CHANNEL_OPTIONS, ("grpc.enable_http_proxy", int(self.may_use_proxy))]
        credentials = [grpc.ssl_channel_credentials(self._tls.ca, self._tls.key, self._tls.cert)] if self._tls else []
        channel = new_channel(self.address, *credentials, options)
        if isinstance(channel, grpc.Channel):
            pollers.add(channel)
        return channel
