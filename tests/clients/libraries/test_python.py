"""The Python library, through its own fixtures."""

import asyncio
import signal
import threading
from datetime import datetime

import pytest
import weir
from weir.v1 import cluster_pb2, groups_pb2


def take_away(client: weir.Client) -> None:
    """Gives the only entry of `jobs` to another consumer."""
    pending = client.call(lambda node: node.groups.ListPending, groups_pb2.ListPendingRequest(stream="jobs", group="g"))
    requeue = groups_pb2.RequeueRequest(stream="jobs", group="g", ids=[pending.entries[0].id])
    client.call(lambda node: node.groups.Requeue, requeue)
    client.call(lambda node: node.groups.Fetch, groups_pb2.FetchRequest(stream="jobs", group="g", consumer="other"))


def test_entries_are_appended_once_scheduled_and_read(weir_client: weir.Client) -> None:
    first = weir_client.append("s", {"text": "Köln", "bytes": b"\xff"}, request_id="7")
    assert weir_client.append("s", {"text": "again"}, request_id="7") == first
    assert weir_client.unschedule("s", weir_client.schedule("s", {"text": "never"}, delay=3600))
    weir_client.schedule("s", {"text": "later"}, delay=0.05)

    async def next_text() -> str:
        return (await anext(aiter(weir.AsyncClient(weir_client).follow("s", after=first))))["text"]

    assert asyncio.run(next_text()) == "later"
    assert [entry["text"] for entry in weir_client.read("s")] == ["Köln", "later"]
    assert [entry.raw("bytes") for entry in weir_client.read("s", limit=1)] == [b"\xff"]


def test_slips_are_refused_with_their_cause(weir_client: weir.Client, weir_server: weir.testing.Server) -> None:
    group = weir_client.group("jobs", "g")
    with pytest.raises(weir.Error, match="not exist"):
        group.worker(print).run()
    with pytest.raises(weir.Error, match="only the request has ack_wait_ms=5000"):
        group.create().create(ack_wait=5, exist_ok=True).create(ack_wait=5)
    with pytest.raises(TypeError, match="'data' is a dict"):
        weir_client.append("s", {"data": {}})
    with pytest.raises(ValueError, match="zone"):
        weir_client.schedule("s", {"n": 1}, at=datetime.fromisoformat("2030-01-01T00:00"))
    with pytest.raises(weir.Unavailable, match="gRPC ports"):
        weir.Client(weir_server.resp, timeout=0.2).append("s", {"n": 1})

    user = cluster_pb2.SetUserRequest(name="ann", rules=["on", ">secret", "~mine", "+xadd"])
    weir_client.call(lambda node: node.cluster.SetUser, user)
    with weir.Client(weir_server.grpc, user="ann", password="secret") as ann:
        ann.append("mine", {"n": 1})
        with pytest.raises(weir.Error, match="permission"):
            ann.append("yours", {"n": 1})


def test_an_exception_is_the_reason_for_a_retry(weir_client: weir.Client) -> None:
    def handle(job: weir.Job) -> None:
        if job.deliveries == 2:
            worker.stop()
        raise ValueError(f"attempt {job.deliveries}")

    weir_client.append("jobs", {"n": 1})
    worker = weir_client.group("jobs", "g").create(max_deliver=2).worker(handle)
    worker.run()
    letter = next(iter(weir_client.follow("{jobs}:dead", after="0")))
    assert letter["weir-reason"] == "max-deliveries: ValueError: attempt 2"


@pytest.mark.parametrize("is_async", [False, True])
def test_a_handler_is_told_that_it_has_lost_its_entry(weir_client: weir.Client, is_async: bool) -> None:
    told = []

    def handle(job: weir.Job) -> None:
        take_away(weir_client)
        told.append(job.lost.wait())
        worker.stop()

    async def handle_async(job: weir.Job) -> None:
        take_away(weir_client)
        try:
            await asyncio.Event().wait()
        finally:
            told.append(job.lost.is_set())
            worker.stop()

    weir_client.append("jobs", {"n": 1})
    worker = weir_client.group("jobs", "g").create(ack_wait=0.3).worker(handle_async if is_async else handle)
    worker.run()
    assert told[0]


def test_a_stopping_worker_gives_up_a_handler_that_hangs(weir_client: weir.Client) -> None:
    def hang(_: weir.Job) -> None:
        worker.stop()
        threading.Event().wait()

    weir_client.append("jobs", {"n": 1})
    worker = weir_client.group("jobs", "g").create(max_deliver=1).worker(hang, drain_timeout=0.05)
    worker.run()
    assert "the worker has stopped" in next(iter(weir_client.follow("{jobs}:dead", after="0")))["weir-reason"]


@pytest.mark.parametrize("is_async", [False, True])
def test_a_worker_stops_whichever_thread_gets_the_signal(weir_client: weir.Client, is_async: bool) -> None:
    def signal_this_thread() -> None:
        signal.pthread_kill(threading.get_ident(), signal.SIGTERM)

    def handle(_: weir.Job) -> None:
        later.start()

    async def handle_async(_: weir.Job) -> None:
        later.start()

    # By then the main thread is most likely asleep. If it is not, the worker must stop, too.
    later = threading.Timer(0.1, signal_this_thread)
    weir_client.append("jobs", {"n": 1})
    weir_client.group("jobs", "g").create().worker(handle_async if is_async else handle).run()
    assert not weir_client.call(lambda node: node.groups.ListPending, groups_pb2.ListPendingRequest(stream="jobs", group="g")).entries
