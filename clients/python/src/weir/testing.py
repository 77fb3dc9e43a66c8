"""Helpers for tests. A throwaway Weir needs the program `weir` on the path, or in `WEIR_PROGRAM`."""

import asyncio
import json
import os
import subprocess
from collections.abc import Callable, Coroutine, Generator, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from dataclasses import dataclass
from typing import Any, TypeVar, overload

from . import aio
from ._entry import bytes_of
from ._group import Group
from ._job import Job, Reject, Retry, Snooze, TypedJob, prepare_saving, raw_saved_of
from ._json import json_of
from ._nodes import Call
from ._payload import codec_of
from ._runs import Run
from ._steps import drive, drive_async
from ._worker_plan import WorkerPlan
from .v1 import groups_pb2

_T = TypeVar("_T")
_Job = TypeVar("_Job", bound=Job)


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


def make_job(data: _T, *, id: str = "1-0", deliveries: int = 1, saved: object = None) -> TypedJob[_T]:
    """A job for a handler, without a server. `data` is that of a typed stream, or a dict of fields. What it saves stays in `job.saved`."""
    model: type = type(data)
    fields = data if isinstance(data, Mapping) else codec_of(model).encode(data)
    job = TypedJob(id, tuple((name.encode(), bytes_of(name, value)) for name, value in fields.items()), deliveries, data=data)
    prepare_saving(job, groups_pb2.Delivery(saved=None if saved is None else json_of(saved)), None)
    return job


@overload
def work_until_empty(group: Group[_Job], handler: Callable[[_Job], Any]) -> int: ...
@overload
def work_until_empty(group: aio.Group[_Job], handler: Callable[[_Job], Any]) -> Coroutine[Any, Any, int]: ...
def work_until_empty(group: Group[_Job] | aio.Group[_Job], handler: Callable[[_Job], Any]) -> int | Coroutine[Any, Any, int]:
    """Handles one entry after the other until none is due, and returns their number.

    It raises the handler's exception, unless that is a `Retry`, `Reject` or `Snooze`. With a group of `weir.aio`, await it.
    Otherwise a coroutine runs on a new event loop.
    """
    plan = group._plan(handler, concurrency=1, max_wait=None, name="", timeout=0, drain_timeout=0)
    if isinstance(group, aio.Group):
        return _work_on_loop(group, plan)
    if plan.is_async and asyncio._get_running_loop():
        # A thread can run only one loop at a time.
        with ThreadPoolExecutor(1) as thread:
            return thread.submit(_work_blocking, group, plan).result()
    return _work_blocking(group, plan)


def _work_blocking(group: Group[Any], plan: WorkerPlan) -> int:
    def perform(step: Call | Run) -> object:
        if isinstance(step, Call):
            return group._transport.call(step)
        if plan.is_async:
            runner.run(plan.handle_async([step]))
        else:
            plan.handle([step])
        return None

    with closing(asyncio.Runner()) as runner:
        return drive(_steps_until_empty(plan), perform)


async def _work_on_loop(group: aio.Group[Any], plan: WorkerPlan) -> int:
    async def perform(step: Call | Run) -> object:
        if isinstance(step, Call):
            return await group._transport.call(step)
        if plan.is_async:
            await plan.handle_async([step])
        else:
            plan.handle([step])
        return None

    return await drive_async(_steps_until_empty(plan), perform)


def _steps_until_empty(plan: WorkerPlan) -> Generator[Call | Run, Any, int]:
    fetch = Call(lambda node: node.groups.Fetch, groups_pb2.FetchRequest(stream=plan.stream, group=plan.group), repeatable=True)
    count = 0
    while runs := plan.runs_of((yield fetch)):
        [run] = runs
        if run.invalid:
            raise run.invalid
        outcome = None
        try:
            yield run
        except (Retry, Reject, Snooze) as request:
            outcome = request
        saved = raw_saved_of(run.job)
        saves = [] if saved is None else [groups_pb2.Settlement(token=run.delivery.token, action=groups_pb2.SAVE, saved=saved)]
        settle = groups_pb2.SettleRequest(stream=plan.stream, group=plan.group, settlements=[*saves, run.settlement(outcome)])
        yield Call(lambda node: node.groups.Settle, settle, repeatable=True)
        count += 1
    return count
