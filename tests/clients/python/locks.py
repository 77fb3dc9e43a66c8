"""Threads count under the locks of redis-py, redlock-py and pottery. No increment may be lost."""
import sys
import time
from concurrent.futures import ThreadPoolExecutor

import pottery
import redis
import redlock

port, name, seconds = int(sys.argv[1]), sys.argv[2], int(sys.argv[3])
client = redis.Redis(port=port)


def count(key):
    client.set(f"{key}:count", int(client.get(f"{key}:count") or 0) + 1)


def with_redis_py(key):
    with client.lock(key, timeout=30, sleep=0.01) as lock:
        assert lock.extend(30) and client.ttl(key) > 30
        assert lock.reacquire() and client.ttl(key) <= 30
        count(key)


def with_redlock_py(key):
    manager = redlock.Redlock([client], retry_count=5_000, retry_delay=0.01)
    lock = manager.lock(key, 30_000)
    count(key)
    manager.unlock(lock)


def with_pottery(key):
    with pottery.Redlock(key=key, masters={client}, auto_release_time=30) as lock:
        lock.extend()
        assert lock.locked()
        count(key)


def work(way):
    ends, rounds = time.monotonic() + seconds, 0
    while time.monotonic() < ends:
        way(f"{name}:{way.__name__}")
        rounds += 1
    return rounds


ways = [with_redis_py, with_redlock_py, with_pottery]
with ThreadPoolExecutor(2 * len(ways)) as pool:
    rounds = sum(pool.map(work, ways * 2))
counted = sum(map(int, client.mget(f"{name}:{way.__name__}:count" for way in ways)))
assert counted == rounds, f"{counted} of {rounds} increments"
assert len(client.keys(f"*{name}:*")) == len(ways), "a lock was not released"
print(f"redis-py, redlock-py, pottery: {rounds} locks, as expected")
