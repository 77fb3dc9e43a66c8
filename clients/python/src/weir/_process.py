"""What grpcio needs in a process that uses gevent, or that forks."""

import functools
import importlib
import os
import sys

from ._async_poller import async_poller


def prepare_for_grpc() -> None:
    """Adapts grpcio to gevent, and refuses a process in which grpcio would hang."""
    if uses_gevent():
        _cooperate_with_gevent()
    if (_pid_of_first_call() != os.getpid() or async_poller.is_lost) and not handles_forks():
        raise RuntimeError("with GRPC_ENABLE_FORK_SUPPORT=0, grpcio hangs in a forked child; start it by `spawn` or `forkserver`")


def prepare_for_async_grpc() -> None:
    """Refuses a process in which grpcio's asyncio channels would hang."""
    if async_poller.is_lost:
        raise RuntimeError(
            "weir.aio can't work in a child that was forked while its parent used it; use weir.Client here, "
            "or start the child by `spawn` or `forkserver`"
        )


def uses_gevent() -> bool:
    monkey = sys.modules.get("gevent.monkey")
    return bool(monkey and monkey.is_module_patched("threading"))


def handles_forks() -> bool:
    """Whether grpcio's support for forks is on. This library leaves it on, since children of an idle parent need it."""
    return os.environ.get("GRPC_ENABLE_FORK_SUPPORT", "").lower() not in ("0", "false")


def pauses_own_threads() -> bool:
    """Whether grpcio waits for its threads before a fork. It does so only on request, and would wait in vain for a parked one."""
    return os.environ.get("GRPC_ENABLE_FORK_SUPPORT", "").lower() in ("1", "true", "yes")


@functools.cache
def _pid_of_first_call() -> int:
    return os.getpid()


@functools.cache
def _cooperate_with_gevent() -> None:
    """gevent runs all threads on one, which a waiting call of grpcio would otherwise block."""
    importlib.import_module("grpc.experimental.gevent").init_gevent()
