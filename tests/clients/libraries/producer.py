"""The producer that follows a plan: see README.md."""

import asyncio
import sys
from pathlib import Path

import weir


async def main(name: str, plan: str) -> None:
    client = weir.aio.Client(timeout=120)
    chain = f"{name}:chain"

    async def append(n: int, stream: str, size: int) -> None:
        print(n, await client.append(f"{name}:{stream}", {"n": n, "padding": "x" * size}), flush=True)

    async with asyncio.TaskGroup() as tasks:
        for n, line in enumerate(plan.splitlines()):
            stream, size, then = line.split()
            task = tasks.create_task(append(n, stream, int(size)))
            if then == "wait":
                await task
                last = await client.last(chain)
                await client.append(chain, {"n": n}, last_id=last.id if last else "0")
            elif then == "pause":
                await asyncio.sleep(0.005)
            elif then == "cancel":
                asyncio.get_running_loop().call_soon(task.cancel)
    print("chain", *[it["n"] async for it in client.read(chain)])
    await client.close()


asyncio.run(main(sys.argv[1], Path(sys.argv[2]).read_text()))
