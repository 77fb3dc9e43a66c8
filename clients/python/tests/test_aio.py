"""`weir.aio`, and workers on an event loop that ends."""

import asyncio
import os
import socket
import threading
from dataclasses import dataclass

import pytest

import weir
from weir.testing import Server, work_until_empty

# A node takes 2,000 followers on one connection.
STREAMS = [f"s{n}" for n in range(10_000 if os.environ.get("WEIR_TEST_LONG") else 2200)]


@dataclass
class Mail:
    to: str


def test_a_client_works_on_one_loop_after_the_other(weir_server: Server, weir_client: weir.Client) -> None:
    client = weir.aio.Client(weir_server.grpc)
    mails = client.stream("mails", Mail)
    sent = []

    async def send(job: weir.Job) -> None:
        sent.append(job["to"])

    async def main() -> None:
        async with client:
            with pytest.raises(weir.Error, match="not exist"):
                await mails.group("g").worker(send).run()
            group = await mails.group("g").declare()
            assert await mails.unschedule(await mails.schedule(Mail("never"), delay=3600))
            assert (await group.depth(), await work_until_empty(group, send)) == ((1, 0, 0), 1)
            assert work_until_empty(weir_client.group("mails", "blocking").declare(), send) == 1
            assert [it.data async for it in mails.read()] == [Mail("ada")]

    asyncio.run(mails.append(Mail("ada")))
    asyncio.run(main())
    assert sent == ["ada", "ada"]


def test_thousands_of_followers_take_no_thread_and_starve_no_other_call(weir_server: Server) -> None:
    async def main() -> None:
        async with weir.aio.Client(weir_server.grpc, timeout=120) as client:
            await client.last("s")
            threads_count = threading.active_count()
            followers = [aiter(client.follow(it, after="0")) for it in STREAMS]
            ids = ["0"] * len(STREAMS)
            for _ in range(2):
                followed = asyncio.gather(*map(anext, followers))
                ids = await asyncio.gather(*(client.append(it, {"n": 1}, last_id=last) for it, last in zip(STREAMS, ids, strict=True)))
                assert [it.id for it in await followed] == ids
            assert [it.id for it in await asyncio.gather(*map(client.last, STREAMS))] == ids
            assert threading.active_count() <= threads_count

    asyncio.run(main())


def test_all_calls_end_if_a_node_never_answers() -> None:
    async def main(client: weir.aio.Client) -> list[object]:
        calls = [it for _ in range(300) for it in (client.last("s"), anext(aiter(client.follow("s"))), client.unschedule("s", "n"))]
        return await asyncio.gather(*calls, return_exceptions=True)

    with socket.create_server(("127.0.0.1", 0)) as silent:
        address = f"127.0.0.1:{silent.getsockname()[1]}"
        assert {type(it) for it in asyncio.run(main(weir.aio.Client(address, timeout=0.3)))} == {weir.Unavailable}
        with pytest.raises(weir.Unavailable):
            weir.Client(address, timeout=0.3).last("s")


def test_the_end_of_its_loop_counts_against_no_job_of_a_worker(weir_server: Server, weir_client: weir.Client) -> None:
    async def deployment(group: weir.Group | weir.aio.Group, *, in_batches: bool) -> None:
        async def hang(_: object) -> None:
            await all_began.wait()
            await asyncio.Event().wait()

        all_began = asyncio.Barrier(2 if in_batches else 5)
        worker = group.batch_worker(hang, size=4, max_wait=0) if in_batches else group.worker(hang, concurrency=4)
        tasks.append(asyncio.create_task(worker.run_async()))
        await all_began.wait()

    tasks = []
    for client in [weir_client, weir.aio.Client(weir_server.grpc)]:
        for in_batches in [False, True]:
            group = weir_client.group("jobs", "g").declare(max_deliver=2, backoff=[0], ack_wait=3600)
            weir_client.append_all("jobs", [{"n": n} for n in range(4)])
            asyncio.run(deployment(client.group("jobs", "g"), in_batches=in_batches))
            jobs = []
            work_until_empty(group, jobs.append)
            assert [job.deliveries for job in jobs] == [1] * 4
