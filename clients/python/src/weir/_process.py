"""What grpcio needs in a process that uses gevent, or that forks."""

import functools
import importlib
import logging
import os
import sys
import threading

RECEIVING_THREAD = "weir-receive"


def prepare_for_grpc() -> None:
    """Adapts grpcio to gevent, and refuses a process in which grpcio would hang."""
    monkey = sys.modules.get("gevent.monkey")
    if monkey and monkey.is_module_patched("threading"):
        _cooperate_with_gevent()
    if _pid_of_first_call() != os.getpid() and not _handles_forks():
        raise RuntimeError("with GRPC_ENABLE_FORK_SUPPORT=0, grpcio hangs in a forked child; start it by `spawn` or `forkserver`")


def _handles_forks() -> bool:
    """This library leaves that on, since children of an idle parent need it."""
    return os.environ.get("GRPC_ENABLE_FORK_SUPPORT", "").lower() not in ("0", "false")


def _after_fork_in_parent() -> None:
    if _handles_forks() and any(thread.name == RECEIVING_THREAD for thread in threading.enumerate()):
        _warn_of_fork()


@functools.cache
def _warn_of_fork() -> None:
    logging.getLogger("weir").warning(
        "this process has forked while a worker runs, and grpcio may crash the child; "
        "use the start method `spawn` or `forkserver`, or set GRPC_ENABLE_FORK_SUPPORT=0"
    )


@functools.cache
def _pid_of_first_call() -> int:
    return os.getpid()


@functools.cache
def _cooperate_with_gevent() -> None:
    """gevent runs all threads on one, which a waiting call of grpcio would otherwise block."""
    importlib.import_module("grpc.experimental.gevent").init_gevent()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_parent=_after_fork_in_parent)
