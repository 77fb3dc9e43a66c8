"""prefect-redis: an event whose handler keeps failing ends in the dead-letter queue.

Called as `PORT NAME SECONDS [--pause]`. With `--pause` it prints `producing` while one
event is dead and another is pending, and goes on when its input ends.
"""

import asyncio
import json
import logging
import os
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Awaitable, Callable
from datetime import timedelta
from importlib.metadata import version

from redis.asyncio import Redis

RETRIES_MAX = 2
PATIENCE_SECONDS = 60


def configure(port: int, home: str) -> None:
    """Prefect reads its settings when it is imported."""
    os.environ.update(
        PREFECT_HOME=home,
        PREFECT_REDIS_MESSAGING_URL=f"redis://127.0.0.1:{port}",
        PREFECT_SERVER_ANALYTICS_ENABLED="false",
        PREFECT_CLOUD_ENABLE_ORCHESTRATION_TELEMETRY="false",
        DO_NOT_TRACK="1",
    )
    logging.disable(logging.CRITICAL)


async def until(what: str, look: Callable[[], Awaitable[bool]]) -> None:
    deadline = time.monotonic() + PATIENCE_SECONDS
    while not await look():
        assert time.monotonic() < deadline, f"{what}: not within a minute"
        await asyncio.sleep(0.02)


async def dead_letters(client: Redis, topic: str) -> list[tuple[str, int]]:
    """The topic's dead events with their tries. All topics share the set `dlq`."""
    keys = await client.smembers("dlq")
    letters = [json.loads(await client.hget(key, "data")) for key in keys]
    own = [letter for letter in letters if letter["attributes"]["topic"] == topic]
    return sorted((letter["data"], letter["retry_count"]) for letter in own)


async def main(port: int, topic: str, seconds: float, pauses: bool) -> None:
    from prefect.server.utilities.messaging import Message
    from prefect_redis.messaging import Cache, Consumer, Publisher

    client = Redis(host="127.0.0.1", port=port, decode_responses=True)
    tries: Counter[str] = Counter()

    async def handle(message: Message) -> None:
        event = str(message.data)
        tries[event] += 1
        if pauses and event == "failing 1" and tries[event] == 1:
            print("producing", flush=True)
            sys.stdin.readline()
        if event.startswith("failing"):
            raise ValueError("to be tried again")

    async def is_settled() -> bool:
        if consuming.done():
            consuming.result()
        groups = await client.xinfo_groups(topic)
        return [(group["pending"], group["lag"]) for group in groups] == [(0, 0)]

    short = timedelta(milliseconds=50)
    consumer = Consumer(
        topic,
        block=short,
        min_idle_time=short,
        max_retries=RETRIES_MAX,
        trim_every=short,
    )
    consuming = asyncio.create_task(consumer.run(handle))
    rounds, ends = 0, time.monotonic() + seconds
    while rounds < 2 or time.monotonic() < ends:
        async with Publisher(topic, Cache(topic), deduplicate_by="id") as publisher:
            # The publisher drops the repeated event.
            for event in f"good {rounds}", f"good {rounds}", f"failing {rounds}":
                attributes = {"id": event, "topic": topic}
                await publisher.publish_data(event.encode(), attributes)
        await until(f"the events of round {rounds} to be acknowledged", is_settled)
        rounds += 1
    consuming.cancel()

    good = {f"good {number}": 1 for number in range(rounds)}
    failing = {f"failing {number}": 1 + RETRIES_MAX for number in range(rounds)}
    assert tries == good | failing, f"tries: {tries}"
    dead = await dead_letters(client, topic)
    assert dead == sorted(failing.items()), f"dead: {dead}"
    await client.aclose()
    print(f"prefect-redis {version('prefect-redis')}: {rounds} rounds, as expected")


port, topic, seconds, *options = sys.argv[1:]
with tempfile.TemporaryDirectory() as home:
    configure(int(port), home)
    asyncio.run(main(int(port), topic, float(seconds), "--pause" in options))
