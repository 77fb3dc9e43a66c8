"""As `features.cjs`, for the blocking clients."""

import json
import sys
import time
from collections.abc import Callable

import redis
import weir

kind, addresses, prefix, limit_text = sys.argv[1:]
SMALL = {"event": "x" * 100}
REPLAYED_COUNT = 100_000


class Weir:
    def __init__(self) -> None:
        self.client = weir.Client(addresses)

    def append(self, stream: str) -> None:
        self.client.append(stream, SMALL)

    def append_thousand(self, stream: str) -> None:
        self.client.append_all(stream, [SMALL] * 1000)

    def last(self, stream: str) -> None:
        self.client.last(stream)

    def replay(self, stream: str) -> int:
        return sum(len(entry["event"]) for entry in self.client.read(stream))


class RedisPy:
    def __init__(self) -> None:
        self.client = redis.Redis.from_url(f"redis://{addresses}", protocol=2)

    def append(self, stream: str) -> None:
        self.client.xadd(stream, SMALL)

    def append_thousand(self, stream: str) -> None:
        pipeline = self.client.pipeline(transaction=False)
        for _ in range(1000):
            pipeline.xadd(stream, SMALL)
        pipeline.execute()

    def last(self, stream: str) -> None:
        self.client.xrevrange(stream, count=1)

    def replay(self, stream: str) -> int:
        length = 0
        start = b"-"
        while page := self.client.xrange(stream, start, count=1000):
            length += sum(len(fields[b"event"].decode()) for _, fields in page)
            start = b"(" + page[-1][0]
        return length


def rate_of(call: Callable[[], object]) -> float:
    began = time.monotonic()
    count = 0
    while (took := time.monotonic() - began) * 1000 < int(limit_text):
        call()
        count += 1
    return count / took


def replay() -> None:
    assert client.replay(f"{prefix}-long") == REPLAYED_COUNT * len(SMALL["event"])


client = Weir() if kind == "weir" else RedisPy()
for _ in range(REPLAYED_COUNT // 1000):
    client.append_thousand(f"{prefix}-long")
figures = {
    "appends, one at a time": rate_of(lambda: client.append(prefix)),
    "`last`, one at a time": rate_of(lambda: client.last(prefix)),
    "entries of a replay": REPLAYED_COUNT * rate_of(replay),
}
print(json.dumps(figures))
