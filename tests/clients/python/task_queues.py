"""Docket or arq, whichever is installed: tasks that run at once, after a delay, and at their second try.

Called as `PORT NAME SECONDS [--pause]`. With `--pause` it prints `producing` while
tasks wait, and goes on when its input ends.
"""

import asyncio
import logging
import sys
from collections import Counter
from datetime import UTC, datetime, timedelta
from importlib.metadata import version
from importlib.util import find_spec

COUNT = 20
DELAY = timedelta(milliseconds=200)
PATIENCE_SECONDS = 60
TRIES = {"plain": 1, "delayed": 1, "retried": 2}
TASKS = [(kind, number) for number in range(COUNT) for kind in TRIES]

port, name, _, *options = sys.argv[1:]
tries: Counter[tuple[str, int]] = Counter()


def must_fail(kind: str, number: int) -> bool:
    tries[kind, number] += 1
    if "--pause" in options and tries.total() == COUNT:
        print("producing", flush=True)
        sys.stdin.readline()
    return tries[kind, number] < TRIES[kind]


async def run_docket() -> None:
    from docket import Docket, Retry, Worker

    twice = Retry(attempts=2, delay=DELAY)

    async def task(kind: str, number: int, retry: Retry = twice) -> None:
        if must_fail(kind, number):
            raise ValueError("to be tried again")

    async with Docket(name=name, url=f"redis://127.0.0.1:{port}") as docket:
        docket.register(task)
        for kind, number in TASKS:
            when = datetime.now(UTC) + DELAY if kind == "delayed" else None
            await docket.add(task, when=when)(kind, number)
        async with Worker(docket) as worker:
            await worker.run_until_finished()


async def run_arq() -> None:
    from arq import Retry, Worker, create_pool, func
    from arq.connections import RedisSettings

    async def task(_context: object, kind: str, number: int) -> None:
        if must_fail(kind, number):
            raise Retry(DELAY)

    pool = await create_pool(RedisSettings("127.0.0.1", int(port)), default_queue_name=name)
    for kind, number in TASKS:
        await pool.enqueue_job("task", kind, number, _defer_by=DELAY if kind == "delayed" else None)
    await Worker([func(task, name="task")], queue_name=name, redis_pool=pool, burst=True, poll_delay=0.05).main()


logging.disable(logging.CRITICAL)
package, run = ("pydocket", run_docket) if find_spec("docket") else ("arq", run_arq)
asyncio.run(asyncio.wait_for(run(), PATIENCE_SECONDS))
assert tries == {(kind, number): TRIES[kind] for kind, number in TASKS}, f"tries: {tries}"
print(f"{package} {version(package)}: {len(TASKS)} tasks, as expected")
