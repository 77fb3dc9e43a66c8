"""Makes many small calls at once, in the way that its argument names. See `tests/suites/readme/libraries/small_calls.rs`."""

import asyncio
import sys

import weir

COUNT = 20_000
WAITS_COUNT = 10_000


async def main(work: str) -> None:
    async with weir.aio.Client(timeout=120) as client:
        group = client.group("jobs", "python")
        if work == "schedule":
            await asyncio.gather(*(client.schedule("python", {"n": n}, delay=3600) for n in range(COUNT)))
        elif work == "cancel":
            states = await asyncio.gather(*(group.cancel(f"{n + 1}-0") for n in range(COUNT)))
            assert {it.name for it in states} == {"waiting"}
        elif work == "debounce":
            first = client.schedule("python", {"n": 0}, delay=3600, name="one")
            removal = client.unschedule("python", "one")
            later = (client.schedule("python", {"n": n + 1}, delay=3600, name="one", replace=True) for n in range(COUNT))
            assert (await asyncio.gather(first, removal, *later))[1] is True
        else:
            waits = asyncio.gather(*(group.wait(f"{n + 1}-0") for n in range(WAITS_COUNT)))
            assert {it.name for it in await waits} == {"cancelled"}


asyncio.run(main(sys.argv[1]))
