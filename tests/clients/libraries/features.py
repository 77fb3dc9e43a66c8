"""As `features.cjs`, for the blocking clients."""

import json
import sys
import time
from collections.abc import Callable, Iterator

import redis
import weir

kind, address, prefix, limit_text = sys.argv[1:]
SMALL = {"event": "x" * 100}
NEEDLE = "needle"
REPLAYED_COUNT = 100_000
LONG = f"{prefix}-long"
library = weir.Client()


def rate_of(call: Callable[[], object]) -> float:
    began = time.monotonic()
    count = 0
    while (took := time.monotonic() - began) * 1000 < int(limit_text):
        call()
        count += 1
    return count / took


class Library:
    def append(self) -> None:
        library.append(prefix, SMALL)

    def last(self) -> None:
        library.last(LONG)

    def get(self, entry_id: str) -> None:
        library.get(LONG, entry_id)

    def replay(self) -> int:
        return sum(len(entry["event"]) for entry in library.read(LONG))

    def search(self) -> int:
        return sum(1 for _ in library.read(LONG, where=NEEDLE))

    def schedule(self) -> None:
        library.schedule(prefix, SMALL, delay=3600)

    def state(self, job_id: str) -> None:
        group.state(job_id)

    def list(self) -> int:
        return sum(1 for _ in group.jobs(state="waiting"))

    def rate_of_saves(self) -> float:
        rates = []

        def handle(job: weir.Job) -> None:
            worker.stop()
            rates.append(rate_of(lambda: job.save(1)))

        worker = group.worker(handle)
        worker.run()
        return rates[0]


class RedisPy:
    def __init__(self) -> None:
        self.client = redis.Redis.from_url(f"redis://{address}", protocol=2)

    def append(self) -> None:
        self.client.xadd(prefix, SMALL)

    def last(self) -> None:
        self.client.xrevrange(LONG, count=1)

    def get(self, entry_id: str) -> None:
        self.client.xrange(LONG, entry_id, entry_id)

    def pages(self) -> Iterator[list[tuple[bytes, dict[bytes, bytes]]]]:
        start = b"-"
        while page := self.client.xrange(LONG, start, count=1000):
            yield page
            start = b"(" + page[-1][0]

    def replay(self) -> int:
        return sum(len(fields[b"event"].decode()) for page in self.pages() for _, fields in page)

    def search(self) -> int:
        return sum(NEEDLE in fields[b"event"].decode() for page in self.pages() for _, fields in page)

    def schedule(self) -> None:
        self.client.execute_command("XSCHEDULE", prefix, "IN", 3_600_000, "event", SMALL["event"])

    def state(self, job_id: str) -> None:
        self.client.execute_command("XGROUP", "STATE", LONG, "g", job_id)

    def list(self) -> int:
        count = 0
        after: tuple[object, ...] = ()
        while True:
            cursor, jobs = self.client.execute_command("XGROUP", "JOBS", LONG, "g", "STATE", "waiting", "COUNT", 1000, *after)
            count += len(jobs)
            if not cursor:
                return count
            after = ("AFTER", cursor)

    def rate_of_saves(self) -> float:
        [(_, [(job_id, _)])] = self.client.xreadgroup("g", "c", {LONG: ">"}, count=1)
        return rate_of(lambda: self.client.execute_command("XGROUP", "SAVE", LONG, "g", "c", job_id, 1))


def entries_per_second(read: Callable[[], int], expected: int) -> float:
    def check() -> None:
        assert read() == expected

    return REPLAYED_COUNT * rate_of(check)


group = library.group(LONG, "g").declare()
for _ in range(REPLAYED_COUNT // 1000):
    some_id = library.append_all(LONG, [SMALL] * 1000)[0]
client = Library() if kind == "library" else RedisPy()
figures = {
    "appends, one at a time": rate_of(client.append),
    "`last`, one at a time": rate_of(client.last),
    "`get`, one at a time": rate_of(lambda: client.get(some_id)),
    "entries of a replay": entries_per_second(client.replay, REPLAYED_COUNT * len(SMALL["event"])),
    "entries of a search": entries_per_second(client.search, 0),
    "`schedule`, one at a time": rate_of(client.schedule),
    "`state`, one at a time": rate_of(lambda: client.state(some_id)),
    "jobs of a list": entries_per_second(client.list, REPLAYED_COUNT),
    "`save`, one at a time": client.rate_of_saves(),
}
print(json.dumps(list(figures.items())))
