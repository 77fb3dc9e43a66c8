"""`weir.aio`, and workers on an event loop that ends."""

import asyncio
import inspect
import os
import signal
import socket
import subprocess
import sys
import threading
import time
from dataclasses import dataclass

import pytest

import weir
from weir.testing import Server, work_until_empty

# More followers than a node takes on one connection.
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


def test_each_method_has_help_for_editors() -> None:
    classes = [getattr(module, name) for module in (weir, weir.aio) for name in ("Client", "Entries", "Group", "Stream", "Worker")]
    methods = [method for it in classes for name, method in inspect.getmembers(it, inspect.isfunction) if not name.startswith("_")]
    assert [method.__qualname__ for method in methods if not method.__doc__] == []


def test_under_running_a_failed_worker_shows_and_stops_no_other(weir_server: Server) -> None:
    async def main() -> None:
        handled = asyncio.Queue()
        async with weir.aio.Client(weir_server.grpc) as client:
            lost, kept = [(await client.group(name, "g").declare()).worker(handled.put) for name in ("lost", "kept")]
            async with weir.running(lost, kept) as workers:
                workers.check()
                await client.delete("lost")
                while workers.is_healthy:
                    await client.last("kept")
                assert list(workers.errors) == [lost]
                assert await client.append("kept", {"n": 1}) == (await handled.get()).id

    with pytest.raises(weir.Error, match="not exist"):
        asyncio.run(main())


def test_a_follower_goes_on_after_a_wait_has_timed_out(weir_server: Server, weir_client: weir.Client) -> None:
    async def main(client: weir.Client | weir.aio.Client) -> None:
        weir_client.delete("s")
        entries = client.follow("s", after="0", until="done")
        iterator = aiter(entries)
        for fields in [{"n": 1}, {"n": 2}, {"done": 1}]:
            with pytest.raises(TimeoutError):
                await asyncio.wait_for(anext(iterator), 0.01)
            with pytest.raises(RuntimeError, match="only one loop"):
                aiter(entries)
            assert weir_client.append("s", fields) == (await anext(iterator)).id
        assert await anext(iterator, None) is None

    for client in [weir_client, weir.aio.Client(weir_server.grpc)]:
        asyncio.run(main(client))


def test_a_loop_that_is_left_or_cancelled_ends_its_call(weir_server: Server, weir_client: weir.Client) -> None:
    async def follow(client: weir.aio.Client, began: asyncio.Event, *, leaves: bool) -> None:
        async for _ in client.follow("s", after="0"):
            began.set()
            if leaves:
                break

    async def main(*, leaves: bool) -> None:
        async with weir.aio.Client(weir_server.grpc) as client:
            began = asyncio.Event()
            following = asyncio.create_task(follow(client, began, leaves=leaves))
            await began.wait()
            following.cancel()
            await asyncio.wait([following])
            assert [it.open_calls_count for it in client._transport.session.nodes.current._streaming] == [0]

    weir_client.append("s", {"n": 1})
    asyncio.run(main(leaves=True))
    asyncio.run(main(leaves=False))


@pytest.mark.parametrize("then_makes_call", [False, True])
def test_ctrl_c_arrives_while_the_body_of_a_loop_works(weir_server: Server, weir_client: weir.Client, then_makes_call: bool) -> None:
    async def main() -> None:
        client = weir.aio.Client(weir_server.grpc)
        async for entry in client.follow("s", after="0"):
            seen.append(entry)
            signal.raise_signal(signal.SIGINT)
            if then_makes_call:
                await client.delete("other")

    seen = []
    weir_client.append_all("s", [{"n": 1}, {"n": 2}])
    with pytest.raises(KeyboardInterrupt):
        asyncio.run(main())
    assert len(seen) == 1


def test_forked_children_live_and_are_told_at_once_that_they_cannot_use_weir_aio(weir_server: Server) -> None:
    program = f"""
import asyncio, collections, multiprocessing, weir
from concurrent.futures import ProcessPoolExecutor, ThreadPoolExecutor
client = weir.aio.Client({weir_server.grpc!r})
outcomes = collections.Counter()
def in_child():
    # New threads get the stacks of the parent's threads.
    with ThreadPoolExecutor(8) as threads:
        list(threads.map(lambda _: sum(range(100_000)), range(8)))
    asyncio.run(client.last("jobs"))
async def handle(job):
    with ProcessPoolExecutor(1, multiprocessing.get_context("fork")) as pool:
        outcomes[repr(pool.submit(in_child).exception())[:33]] += 1
    if outcomes.total() == 20:
        worker.stop()
worker = client.group("jobs", "g").worker(handle)
async def main():
    await client.append_all("jobs", [dict(n=1)] * 20)
    await client.group("jobs", "g").declare()
    await worker.run()
asyncio.run(main())
print(*outcomes)
"""
    assert subprocess.check_output([sys.executable, "-c", program], text=True) == "RuntimeError(\"weir.aio can't work\n"


def test_a_child_ends_although_it_collects_the_closed_client_of_its_parent(weir_server: Server) -> None:
    program = f"""
import asyncio, contextlib, gc, os, weir
async def use():
    async with weir.aio.Client({weir_server.grpc!r}) as client:
        await client.last("jobs")
gc.disable()
asyncio.run(use())
if os.fork() == 0:
    with contextlib.suppress(RuntimeError):
        asyncio.run(use())
    gc.collect()
else:
    print(os.wait()[1])
"""
    assert subprocess.check_output([sys.executable, "-c", program], text=True, timeout=120) == "0\n"


def test_the_first_half_of_busy_handlers_is_settled_while_the_second_half_runs(weir_server: Server, weir_client: weir.Client) -> None:
    blocking_group = weir_client.group("jobs", "g").declare()
    weir_client.append_all("jobs", [{"n": n} for n in range(16)])
    is_settled = []

    async def main() -> None:
        async def handle(job: weir.Job) -> None:
            time.sleep(0.001)  # noqa: ASYNC251 - The worker learns from the first eight jobs that handlers keep the loop busy.
            if job["n"] == "12":
                is_settled.append(any(blocking_group.depth() == (0, 4, 0) for _ in range(5000)))
                worker.stop()

        async with weir.aio.Client(weir_server.grpc) as client:
            worker = client.group("jobs", "g").worker(handle, concurrency=8)
            await worker.run()

    asyncio.run(main())
    assert is_settled == [True]


def test_a_job_is_not_done_if_its_handler_returns_work_that_has_not_run(weir_client: weir.Client) -> None:
    async def handle(job: weir.Job) -> object:
        worker.stop()
        return (print(it) for it in job)

    group = weir_client.group("jobs", "g").declare(max_deliver=1)
    job_id = weir_client.append("jobs", {"n": 1})
    worker = group.worker(handle)
    worker.run()
    letter = next(iter(weir_client.follow("{jobs}:dead", after="0")))
    assert (letter["weir-id"], "which has not run" in letter["weir-reason"]) == (job_id, True)
