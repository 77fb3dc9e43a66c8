"""Makes the calls that the runner of the scenarios orders, and prints what happens: see README.md."""

import asyncio
import itertools
import logging
import os
import queue
import sys
import time
from collections import defaultdict
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from datetime import UTC, datetime
from typing import Any

import weir

IS_AIO = sys.argv[1] == "aio"
HAS_THREADS = sys.argv[1] == "threads"


def say(line: str) -> None:
    os.write(1, f"{line}".replace("\n", " ").encode() + b"\n")


class Warnings(logging.Handler):
    def emit(self, record: logging.LogRecord) -> None:
        say(f"warned {self.format(record)}")


async def call(method: Callable[..., Any], *arguments: object, **options: object) -> Any:  # noqa: ANN401
    return await (method(*arguments, **options) if IS_AIO else asyncio.to_thread(method, *arguments, **options))


async def each(items: Any) -> AsyncIterator[Any]:  # noqa: ANN401
    while item := await (anext(items, None) if IS_AIO else asyncio.to_thread(next, items, None)):
        yield item


@contextmanager
def saving(word: str) -> Iterator[object]:
    try:
        yield "x" * 9000 if word == "large" else int(word)
    except (ValueError, weir.JobLost) as error:
        say(f"save failed {getattr(error, 'reason', error)}")
    else:
        say(f"saved {word}")


def named(id: str | None = None, request: str = "") -> dict[str, str]:
    return {"job_id": id} if id else {"request_id": request}


def selected(state: str = "", having: str = "") -> dict[str, object]:
    return ({"state": state} if state else {}) | ({"having": dict([having.split(":")])} if having else {})


def error_of(action: str) -> Exception:
    wrapping = OSError("the upload has failed")
    wrapping.__cause__ = OSError("the disk is full")
    return {
        "fails": ValueError("it is broken"),
        "panics": AssertionError("it has crashed"),
        "wraps": wrapping,
        "rejects": weir.Reject("it is malformed"),
        "retries": weir.Retry("it is early", delay=3600),
        "snoozes": weir.Snooze(0.01),
    }[action]


def act(order: list[str], jobs: list[weir.Job]) -> list[object] | None:
    match order:
        case ["returns"]:
            return None
        case ["overflows"]:
            return ["x" * 9000]
        case ["groups", *actions]:
            raise ExceptionGroup("some tasks have failed", [error_of(it) for it in actions])
        case ["reverses"]:
            jobs.reverse()
        case ["doubles"]:
            jobs[1] = jobs[0]
        case [action] if action != "answers":
            raise error_of(action)
    return [job.json("n") for job in jobs]


async def act_async(order: list[str], jobs: list[weir.Job]) -> list[object] | None:
    async def fail(action: str) -> None:
        raise error_of(action)

    if order[0] == "groups":
        async with asyncio.TaskGroup() as tasks:
            for action in order[1:]:
                tasks.create_task(fail(action))
    return act(order, jobs)


class Play:
    def __init__(self, nodes: str, stream: str, timeout: str) -> None:
        self.client = (weir.aio.Client if IS_AIO else weir.Client)(nodes, timeout=int(timeout) / 1000)
        self.stream = stream
        self.group = self.client.group(stream, "g")
        self.orders: dict[int, queue.SimpleQueue[list[str]]] = defaultdict(queue.SimpleQueue)
        self.numbers = itertools.count(1)
        self.unknown: dict[str, str] = {}
        self.followers: list[Any] = []
        self.tasks: dict[str, asyncio.Task[None]] = {}

    async def report(self, name: str, doing: Awaitable[str]) -> None:
        try:
            say(await doing)
        except weir.UnknownOutcome as error:
            self.unknown = {key: error.metadata.get(key) for key in ("producer", "request_id")}
            say(f"{name} failed unknown")
        except weir.Error as error:
            say(f"{name} failed {'unavailable' if isinstance(error, weir.Unavailable) else error.reason}")
        except TimeoutError:
            say(f"{name} failed WAIT_TIMEOUT")
        except Exception as error:  # noqa: BLE001 - The runner shows it.
            say(f"{name} failed {error!r}")

    def begin(self, jobs: list[weir.Job]) -> int:
        number = next(self.numbers)
        if planned := [job["does"] for job in jobs if "does" in job]:
            self.orders[number].put([min(planned, key=lambda it: it == "returns")])
        say("began " + " ".join(f"{job['n']}@{job.deliveries}" for job in jobs))
        if jobs[0].saved is not None:
            say(f"has {jobs[0].saved}")
        return number

    def handle(self, jobs: list[weir.Job]) -> list[object] | None:
        number = self.begin(jobs)
        is_told = False
        while (order := self.next_order(number))[0] in ("waits", "saves"):
            if order[0] == "saves":
                with saving(order[1]) as value:
                    jobs[0].save(value)
            elif is_told:
                time.sleep(0.01)
            elif is_told := jobs[0].lost.wait(0.01):
                say(f"told {jobs[0]['n']} {jobs[0].lost_because}")
        say(f"returned {number}")
        return act(order, jobs)

    async def handle_async(self, jobs: list[weir.Job]) -> list[object] | None:
        number = self.begin(jobs)
        while (order := self.next_order(number))[0] in ("waits", "saves"):
            try:
                if order[0] == "saves":
                    with saving(order[1]) as value:
                        await jobs[0].save(value)
                await asyncio.sleep(0.01)
            except asyncio.CancelledError:
                asyncio.current_task().uncancel()
                say(f"told {jobs[0]['n']} {jobs[0].lost_because}")
        say(f"returned {number}")
        return await act_async(order, jobs)

    def next_order(self, number: int) -> list[str]:
        return ["waits"] if self.orders[number].empty() else self.orders[number].get()

    async def work(self, places: str = "1", timeout: str = "0", drain: str = "3600000", wait: str = "10", kind: str = "work") -> str:
        async def one_async(job: weir.Job) -> object:
            return (await self.handle_async([job]) or [None])[0]

        options = {"timeout": int(timeout) / 1000, "drain_timeout": int(drain) / 1000}
        if kind == "batches":
            handler = self.handle if HAS_THREADS else self.handle_async
            self.worker = self.group.batch_worker(handler, size=int(places), max_wait=int(wait) / 1000, **options)
        else:
            handler = (lambda job: (self.handle([job]) or [None])[0]) if HAS_THREADS else one_async
            self.worker = self.group.worker(handler, concurrency=int(places), **options)
        with suppress(asyncio.CancelledError):
            await self.worker.run_async()
        return "work ended"

    async def append(self, kind: str, stream: str = "", count: str = "1", repeats: str = "") -> str:
        stream = stream or self.stream
        entry = {"n": 0}
        arguments = {"append": [stream, entry], "append_all": [stream, [entry]], "append_multi": [[weir.StreamAppend(stream, [entry])]]}[kind]
        await asyncio.gather(*(call(getattr(self.client, kind), *arguments, **(self.unknown if repeats else {})) for _ in range(int(count))))
        return "appended"

    async def follow(self, after: str | None = None, since: str = "") -> str:
        start = {"after": after} if after else {"since": datetime.fromtimestamp(int(since) / 1000, UTC)} if since else {}
        entries = self.client.follow(self.stream, on_caught_up=lambda: say("following"), **start)
        if IS_AIO:
            async for entry in entries:
                say(f"followed {entry['n']}")
        else:
            self.followers.append(entries)
            await asyncio.to_thread(lambda: [say(f"followed {entry['n']}") for entry in entries])
        return "follow ended"

    async def wait(self, timeout: str = "3600000", **name: str) -> str:
        state = await call(self.group.wait, timeout=int(timeout) / 1000, **named(**name))
        return f"waited {state.name} {state.result}"

    async def watch(self, **name: str) -> str:
        async for state in each(self.group.watch(**named(**name))):
            if not state.has_ended:
                say(f"watched {state.name} {state.saved or 'none'}")
        return f"watch ended {state.name}"

    async def state(self, request: str) -> str:
        return f"state {(await call(self.group.state, request_id=request)).name}"

    async def schedule(self, delay: str, request: str = "", name: str = "", max_wait: str = "") -> str:
        naming = {"name": name, "replace": True, "max_wait": int(max_wait) / 1000} if name else {"request_id": request}
        await call(self.client.schedule, self.stream, {"n": 0}, delay=int(delay) / 1000, **naming)
        return "scheduled"

    async def jobs(self, **selection: str) -> str:
        jobs = each(self.group.jobs(**selected(**selection)))
        return "listed " + " ".join([f"{job['n']}:{job.state.name}:{job.state.saved or 'none'}" async for job in jobs])

    async def cancel(self, request: str = "", dry: str = "", **selection: str) -> str:
        if request:
            return f"cancelled {(await call(self.group.cancel, request_id=request)).name}"
        return f"cancelled {await call(self.group.cancel, dry_run=bool(dry), **selected(**selection))}"

    async def redrive(self, afresh: str = "", **selection: str) -> str:
        return f"redriven {(await call(self.group.redrive, afresh=bool(afresh), **selected(**selection))).redriven}"

    async def get(self, id: str) -> str:
        entry = await call(self.client.get, self.stream, id)
        return f"got {entry['n'] if entry else 'none'}"

    async def declare(self, start_within: str, newest_wins: str = "") -> str:
        await call(self.group.declare, start_within=int(start_within) / 1000, order_by=newest_wins, newest_wins=bool(newest_wins))
        return "declared"

    async def erase(self, dry: str = "", **selection: str) -> str:
        it = await call(self.client.erase, self.stream, dry_run=bool(dry), **selected(**selection))
        return f"erased {it.entries} {it.dead_letters} {it.scheduled} {it.results} {it.unmatched_results}"

    async def perform(self, verb: str, words: list[str], options: dict[str, str]) -> None:
        match verb:
            case "handler":
                self.orders[int(words[0])].put(words[1:])
            case "stop":
                self.worker.stop()
            case "abandon":
                self.tasks["work"].cancel()
            case "close":
                for task in self.tasks.values():
                    task.cancel()
                for entries in self.followers:
                    entries.close()
                await call(self.client.close)
                say("closed")
            case _:
                name = {"batches": "work", "append_all": "append", "append_multi": "append"}.get(verb, verb)
                kind = {"kind": verb} if name in ("work", "append") else {}
                self.tasks[name] = asyncio.create_task(self.report(name, getattr(self, name)(**options, **kind)))
                await asyncio.sleep(0)


async def main() -> None:
    logging.getLogger("weir").addHandler(Warnings())
    asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor(64))
    while line := await asyncio.to_thread(sys.stdin.readline):
        verb, *words = line.split()
        options = dict(word.split("=", 1) for word in words if "=" in word)
        if verb == "connect":
            play = Play(**options)
        else:
            await play.perform(verb, words, options)


asyncio.run(main())
