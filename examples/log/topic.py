"""One topic in eight streams that spread evenly over the shards. `topic.py ada ben` appends a click of each; `topic.py` handles them."""

import binascii
import itertools
import sys
import zlib

import weir

PARTITIONS = 8
SLOTS = 16384


def stream_of(partition: int) -> str:
    """Searches a name whose slot lies in this partition's share of all slots."""
    names = (f"example:clicks.{partition}.{salt}" for salt in itertools.count())
    return next(name for name in names if binascii.crc_hqx(name.encode(), 0) % SLOTS * PARTITIONS // SLOTS == partition)


async def count(click: weir.Job) -> None:
    print("click of", click["user"])


client = weir.Client()
streams = [stream_of(partition) for partition in range(PARTITIONS)]
if users := sys.argv[1:]:
    for user in users:
        client.append(streams[zlib.crc32(user.encode()) % PARTITIONS], {"user": user})
else:
    groups = [client.group(stream, "counters").declare(ack_wait=5, order_by="user") for stream in streams]
    weir.run(*(group.worker(count, concurrency=4) for group in groups))
