"""Helpers for tests. A throwaway Weir needs the program `weir` on the path, or in `WEIR_PROGRAM`."""

import asyncio
import json
import os
import subprocess
from collections.abc import Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass

from ._group import Group
from ._handlers import Handler, call_plain, is_async
from ._job import Reject, Retry, Snooze, job_of, retry_rules_of, settlement_of
from .v1 import groups_pb2


@dataclass(frozen=True)
class Server:
    """The addresses of a node, each as `HOST:PORT`."""

    grpc: str
    resp: str
    http: str


@contextmanager
def temporary_server() -> Iterator[Server]:
    """Runs an empty node on free ports. It leaves nothing behind, even if this process is killed."""
    command = [os.environ.get("WEIR_PROGRAM", "weir"), "dev", "--temporary", "--json", "--parent", str(os.getpid())]
    try:
        # In its own session it can still clean up when this process's whole group is killed.
        process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, start_new_session=True)
    except FileNotFoundError:
        raise FileNotFoundError(f"cannot find {command[0]}: put it on the path, or set WEIR_PROGRAM") from None
    with process:
        try:
            line = process.stdout.readline() if process.stdout else b""
            if not line:
                raise RuntimeError(f"`weir dev` has ended with the code {process.wait()}; its error is on stderr")
            node = json.loads(line)["nodes"][0]
            yield Server(node["grpc"], node["resp"], node["http"])
        finally:
            process.terminate()


def work_until_empty(group: Group, handler: Handler) -> int:
    """Handles one entry after the other until none is due, and returns their number.

    It raises the handler's exception, unless that is a `Retry`, `Reject` or `Snooze`. A coroutine runs on a new event loop.
    """
    fetch = groups_pb2.FetchRequest(stream=group.stream, group=group.name)
    count = 0
    with closing(asyncio.Runner()) as runner:
        while (fetched := group._nodes.call(lambda node: node.groups.Fetch, fetch, repeatable=True)).deliveries:
            [delivery] = fetched.deliveries
            outcome = None
            try:
                if is_async(handler):
                    runner.run(handler(job_of(delivery)))
                else:
                    call_plain(handler, job_of(delivery))
            except (Retry, Reject, Snooze) as request:
                outcome = request
            settlement = settlement_of(delivery.token, outcome, delivery.deliveries, retry_rules_of(fetched))
            settle = groups_pb2.SettleRequest(stream=group.stream, group=group.name, settlements=[settlement])
            group._nodes.call(lambda node: node.groups.Settle, settle, repeatable=True)
            count += 1
    return count
