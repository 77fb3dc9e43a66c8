"""A worker that is the same in each language: see README.md. In the group `asyncio` it is written with coroutines, and in `aio` with `weir.aio`."""

import asyncio
import os
import sys
import threading
import time

import weir

group, gate = sys.argv[1:]
client = weir.Client()
async_client = weir.aio.Client()


def say(word: str, entry: weir.Entry) -> None:
    os.write(1, f"{word} {entry['n']}\n".encode())


def result(job: weir.Job) -> dict[str, str]:
    return {"n": job["n"], "padding": "x" * int(job["padding"])}


def begin(job: weir.Job) -> None:
    say("began", job)
    if "rejected" in job:
        raise weir.Reject("it is malformed")


def handle(job: weir.Job) -> None:
    begin(job)
    while not os.path.exists(gate):
        time.sleep(0.02)
    client.append(f"done:{group}", result(job))


async def handle_async(job: weir.Job) -> None:
    begin(job)
    while not os.path.exists(gate):
        await asyncio.sleep(0.02)
    if group == "aio":
        await async_client.append(f"done:{group}", result(job))
    else:
        await asyncio.to_thread(client.append, f"done:{group}", result(job))


def follow() -> None:
    for entry in client.follow("jobs", after="0"):
        say("saw", entry)


async def follow_async() -> None:
    async for entry in async_client.follow("jobs", after="0"):
        say("saw", entry)


async def follow_and_work() -> None:
    following = asyncio.create_task(follow_async())
    await weir.aio.run(*workers)
    following.cancel()


if "MAX_DELIVER" in os.environ:
    keep_finished = int(os.environ["KEEP_FINISHED_MS"]) / 1000
    client.group("jobs", group).declare(max_deliver=int(os.environ["MAX_DELIVER"]), keep_finished=keep_finished)
    os.write(1, b"declared\n")
handler = handle if group == "threads" else handle_async
drain_timeout = int(os.environ.get("DRAIN_TIMEOUT_MS", "25000")) / 1000
groups = [(async_client if group == "aio" else client).group(stream, group) for stream in os.environ.get("STREAMS", "jobs").split()]
workers = [it.worker(handler, concurrency=3, drain_timeout=drain_timeout) for it in groups]
if group == "aio":
    asyncio.run(follow_and_work())
else:
    threading.Thread(target=follow, daemon=True).start()
    weir.run(*workers)
