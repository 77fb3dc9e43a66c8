"""As `race.cjs`, for asyncio."""

import asyncio
import sys
import time
from collections.abc import Awaitable

import redis.asyncio
import weir

kind, address, queue, count_text = sys.argv[1:]
COUNT = int(count_text)
IN_FLIGHT = 64
FIELDS = {"event": "x" * 100}


class Weir:
    def __init__(self) -> None:
        self.client = weir.AsyncClient(weir.Client(address))
        self.handled = 0

    async def prepare(self) -> None:
        self.worker = self.client.group(queue, "g").declare().worker(self.handle, concurrency=IN_FLIGHT)

    async def append(self) -> None:
        await self.client.append(queue, FIELDS)

    async def handle(self, _job: weir.Job) -> None:
        self.handled += 1
        if self.handled == COUNT:
            self.worker.stop()

    async def work(self) -> None:
        await self.worker.run_async()


class RedisPy:
    def __init__(self) -> None:
        self.client = redis.asyncio.from_url(f"redis://{address}", protocol=2)
        self.handled = 0

    async def prepare(self) -> None:
        await self.client.xgroup_create(queue, "g", "0", mkstream=True)

    async def append(self) -> None:
        await self.client.xadd(queue, FIELDS)

    async def handle(self, _job: object) -> None:
        self.handled += 1

    async def work(self) -> None:
        # The acknowledgement of the last batch is under way beside the next read.
        async with asyncio.TaskGroup() as acknowledgements:
            while self.handled < COUNT:
                [(_, entries)] = await self.client.xreadgroup("g", "c", {queue: ">"}, count=IN_FLIGHT, block=0)
                await asyncio.gather(*map(self.handle, entries))
                acknowledgements.create_task(self.client.xack(queue, "g", *(entry[0] for entry in entries)))


async def rate_of(work: Awaitable[object]) -> float:
    began = time.monotonic()
    await work
    return COUNT / (time.monotonic() - began)


async def main() -> None:
    runner = {"weir": Weir, "redis-py": RedisPy}[kind]()
    await runner.prepare()
    numbers = iter(range(COUNT))

    async def append_some() -> None:
        for _ in numbers:
            await runner.append()

    appending = await rate_of(asyncio.gather(*(append_some() for _ in range(IN_FLIGHT))))
    print(appending, await rate_of(runner.work()))


asyncio.run(main())
