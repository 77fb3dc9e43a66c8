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


def handle(job: weir.Job) -> None:
    say("began", job)
    while not os.path.exists(gate):
        time.sleep(0.02)
    client.append(f"done:{group}", result(job))


async def handle_async(job: weir.Job) -> None:
    say("began", job)
    while not os.path.exists(gate):
        await asyncio.sleep(0.02)
    await weir.AsyncClient(client).append(f"done:{group}", result(job))


def follow() -> None:
    for entry in client.follow("jobs", after="0"):
        say("saw", entry)


threading.Thread(target=follow, daemon=True).start()
client.group("jobs", group).worker(handle_async if group == "asyncio" else handle, concurrency=3).run()
