"""Performs the steps of calls by blocking."""

import math
import os
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from typing import Any, TypeVar

import grpc

from ._forks import pollers
from ._node import Node
from ._nodes import Call, Calls, Nodes, Send, Step, Steps
from ._process import prepare_for_grpc
from ._settings import Settings
from ._shared_reads import SharedReads, SmallRead
from ._steps import drive

_T = TypeVar("_T")


class Transport:
    def __init__(self, settings: Settings) -> None:
        prepare_for_grpc()
        self._nodes = Nodes(settings, grpc)
        self._nodes.connect()
        self._nodes.start_probe = self._start_probe
        self.timeout = settings.timeout
        self._process = os.getpid()
        self._of_parents: list[Node] = []
        self._worker_stops: list[Callable[[], None]] = []
        self._before_closing: Callable[[], None] | None = None
        self._reads = SharedReads(self._nodes, self.start)

    @property
    def nodes(self) -> Nodes:
        self.reconnect_if_forked()
        return self._nodes

    @property
    def reads(self) -> SharedReads:
        self.reconnect_if_forked()
        return self._reads

    def reconnect_if_forked(self) -> None:
        prepare_for_grpc()
        if self._process != os.getpid():
            # The locks of inherited channels may be held by threads that a child lacks, so it must not even free them.
            self._of_parents += self._nodes.connect()
            self._worker_stops = []
            self._reads = SharedReads(self._nodes, self.start)
            self._process = os.getpid()

    def run(self, calls: Calls[_T]) -> _T:
        return drive(calls, self.call)

    def call(self, call: Call, time_limit: float = math.inf) -> Any:  # noqa: ANN401
        """`time_limit` can shorten the client's timeout."""
        may_share = call.may_share
        if isinstance(call.request, SmallRead) and may_share and (response := self.read_shared(call.request)) is not None:
            return response
        return drive(self.nodes.attempts(call, time.monotonic() + min(self.timeout, time_limit)), self.perform)

    def read_shared(self, request: SmallRead) -> Any:  # noqa: ANN401
        """Returns the response, or None if the read needs a call of its own."""
        return self.reads.read(request, self._perform_all)

    def start(self, steps: Steps[None]) -> None:
        start_thread("weir-read", lambda: self._perform_all(steps))

    def _perform_all(self, steps: Steps[None]) -> None:
        drive(steps, self.perform)

    def _start_probe(self, probe: Send) -> None:
        def send() -> None:
            # The channel may be closed.
            with suppress(grpc.RpcError, ValueError):
                _, call = probe.stub.with_call(probe.request, timeout=probe.timeout, metadata=self._nodes.metadata_for(probe.node))
                self._nodes.note_probe(probe.node, call.initial_metadata())

        pollers.start_probe(send)

    def perform(self, step: Step) -> object:
        if not isinstance(step, Send):
            time.sleep(step)
            return None
        options = {"timeout": step.timeout, "metadata": self._nodes.metadata_for(step.node)}
        # A method with a stream of responses returns its call at once.
        if not hasattr(step.stub, "with_call"):
            return step.stub(step.request, **options)
        if pollers.parks_at_fork:
            # A blocking call would poll on this thread, which a fork cannot park.
            call = step.stub.future(step.request, **options)
            response = call.result()
        else:
            response, call = step.stub.with_call(step.request, **options)
        self._nodes.note_headers(step.node, call.initial_metadata())
        return response

    @contextmanager
    def serving_worker(self, stop: Callable[[], None]) -> Iterator[None]:
        """Keeps the connections open, so that the worker can settle its jobs after `close`."""
        stops = self._worker_stops
        stops.append(stop)
        try:
            yield
        finally:
            stops.remove(stop)
            if self._before_closing:
                self.close(self._before_closing)

    def close(self, before_closing: Callable[[], None]) -> None:
        """Stops the workers. Once the last has ended, calls `before_closing` and closes the connections."""
        self._before_closing = before_closing
        for stop in list(self._worker_stops):
            stop()
        if not self._worker_stops:
            before_closing()
            for channel in self._nodes.close():
                channel.close()


def start_thread(name: str, work: Callable[[], None]) -> None:
    try:
        threading.Thread(target=work, name=name, daemon=True).start()
    except RuntimeError:
        # No thread can start while the interpreter exits.
        work()
