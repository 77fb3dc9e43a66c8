"""The worker of the scenarios: see README.md. In the group `asyncio` it is written with coroutines."""

import asyncio
import os
import sys
import threading
import time

import weir

group, gate = sys.argv[1:]
client = weir.Client()


def say(word: str, entry: weir.Entry) -> None:
    os.write(1, f"{word} {entry['n']}\n".encode())


def result(job: weir.Job) -> dict[str, str]:
    return {"n": job["n"], "padding": "x" * int(job["padding"])}


def begin(job: weir.Job) -> None:
    say("began", job)
    if "does" in job:
        raise weir.Reject("it is malformed") if job["does"] == "reject" else ValueError("it always fails")


def handle(job: weir.Job) -> None:
    begin(job)
    while not os.path.exists(gate):
        time.sleep(0.02)
    client.append(f"done:{group}", result(job))


async def handle_async(job: weir.Job) -> None:
    begin(job)
    while not os.path.exists(gate):
        await asyncio.sleep(0.02)
    await weir.AsyncClient(client).append(f"done:{group}", result(job))


def follow() -> None:
    for entry in client.follow("jobs", after="0"):
        say("saw", entry)


threading.Thread(target=follow, daemon=True).start()
if "MAX_DELIVER" in os.environ:
    keep_finished = int(os.environ["KEEP_FINISHED_MS"]) / 1000
    client.group("jobs", group).declare(max_deliver=int(os.environ["MAX_DELIVER"]), keep_finished=keep_finished)
    os.write(1, b"declared\n")
handler = handle_async if group == "asyncio" else handle
drain_timeout = int(os.environ.get("DRAIN_TIMEOUT_MS", "25000")) / 1000
groups = [client.group(stream, group) for stream in os.environ.get("STREAMS", "jobs").split()]
weir.run(*(it.worker(handler, concurrency=3, drain_timeout=drain_timeout) for it in groups))
