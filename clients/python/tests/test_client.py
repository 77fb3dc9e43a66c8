"""The Python library, through its own fixtures."""

import asyncio
import enum
import multiprocessing
import os
import signal
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta
from pathlib import Path

import grpc
import pytest

import weir
from weir._batches import Batches
from weir._runs import Run
from weir.testing import make_job, work_until_empty
from weir.v1 import cluster_pb2, groups_pb2, streams_pb2

FORMAT = ("weir-format", "18")
APPENDED = streams_pb2.AppendManyResponse(results=[{"appended": {"id": {"ms": 7}}}]).SerializeToString()


def test_entries_are_appended_once_scheduled_and_read(weir_client: weir.Client) -> None:
    first = weir_client.append("s", {"text": "Köln", "bytes": b"\xff"}, request_id="7")
    assert weir_client.append("s", {"text": "again"}, request_id="7", first_wins=True) == first
    assert weir_client.unschedule("s", weir_client.schedule("s", {"text": "never"}, delay=3600))
    weir_client.schedule("s", {"text": "later"}, delay=0.05)
    assert next(iter(weir_client.follow("s", after=first)))["text"] == "later"
    assert [entry["text"] for entry in weir_client.read("s")] == ["Köln", "later"]
    assert [entry.raw("bytes") for entry in weir_client.read("s", limit=1)] == [b"\xff"]


def test_an_append_goes_to_several_streams_or_to_none(weir_client: weir.Client) -> None:
    appends = [weir.StreamAppend("{a}feed", [{"n": 1}, {"n": 2}]), weir.StreamAppend("a", [{"n": 1}], last_id="0")]
    feed_ids, [own_id] = weir_client.append_multi(appends, request_id="7")
    assert weir_client.append_multi(appends, request_id="7") == [feed_ids, [own_id]]
    with pytest.raises(weir.Conflict) as conflict:
        weir_client.append_multi(appends)
    assert (conflict.value.stream, conflict.value.last_id) == ("a", own_id)
    assert list(weir_client.streams("{a}")) == [weir.StreamStatus("{a}feed", 2, feed_ids[1])]


def test_a_follower_learns_of_its_position_the_present_the_end_and_a_loss(weir_client: weir.Client) -> None:
    ids = weir_client.append_all("s", [{"user": 7}, {"url": "/x?user=71"}])
    said: list[str] = []

    def finish() -> None:
        said.append(weir_client.append("s", {"done": 1}))

    for entry in weir_client.follow("s", after="0", having="user=7", until="done", on_progress=said.append, on_caught_up=finish):
        said.append(entry["user"])
    assert said == ["7", ids[1], said[2], said[2]]
    assert list(weir_client.follow("s", after=said[2], until="done")) == []
    assert len([weir_client.append("s", {"n": 1}) for _ in weir_client.read("s", end_at_last=True)]) == 3

    with pytest.raises(weir.PositionLost, match="has expired"):
        list(weir_client.follow("s", raise_if_lost=True, on_caught_up=lambda: weir_client.expire("s", 0.001)))
    assert not weir_client.delete("s")


def test_slips_are_refused_with_their_cause(weir_client: weir.Client, weir_server: weir.testing.Server) -> None:
    group = weir_client.group("jobs", "g")
    with pytest.raises(weir.Error, match="not exist"):
        group.worker(print).run()
    with pytest.raises(weir.Error, match="only the request has ack_wait_ms=5000"):
        group.create().create(ack_wait=5, exist_ok=True).create(ack_wait=5)
    with pytest.raises(TypeError, match="'data' cannot be stored as JSON"):
        weir_client.append("s", {"data": {1, 2}})
    with pytest.raises(TypeError, match="request_id must be text"):
        weir_client.append("s", {"n": 1}, request_id=7)
    with pytest.raises(TypeError, match="max_delivers"):
        group.declare(max_delivers=5)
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


def test_other_values_are_json_and_a_job_is_a_mapping(weir_client: weir.Client) -> None:
    jobs = []
    weir_client.append_all("jobs", [{"cart": {"items": ["Köln", None]}, "paid": True}, {"n": enum.Enum("N", "ONE TWO", type=int).TWO}])
    assert work_until_empty(weir_client.group("jobs", "g").declare(), jobs.append) == 2
    assert jobs[0].json("cart") == {"items": ["Köln", None]}
    assert list(map(dict, jobs)) == [{"cart": '{"items":["Köln",null]}', "paid": "true"}, {"n": "2"}]


def test_dead_letters_are_counted_and_redriven(weir_client: weir.Client) -> None:
    async def reject(_: weir.Job) -> None:
        raise weir.Reject("not yet")

    group = weir_client.group("jobs", "g").declare()
    weir_client.append("jobs", {"n": 1})
    assert group.depth() == (1, 0, 0)
    sharing = weir_client.group("jobs", "h").declare()
    work_until_empty(group, reject)
    assert sharing.depth() == (1, 0, 0)
    assert (group.depth(), group.redrive(), group.depth()) == ((0, 0, 1), (1, 0), (0, 1, 0))
    with pytest.raises(KeyError, match="typo"):
        work_until_empty(group, lambda job: job["typo"])


@pytest.mark.parametrize("is_async", [False, True])
def test_each_of_many_concurrent_appends_has_its_own_outcome(weir_server: weir.testing.Server, weir_client: weir.Client, is_async: bool) -> None:
    weir_client.group("full", "g").declare(max_backlog=5)
    streams = ["full", "free"] * 100

    def append(n: int) -> str | weir.Error:
        try:
            return weir_client.append(streams[n], {"n": n})
        except weir.Error as error:
            return error

    async def append_all() -> list[str | BaseException]:
        async with weir.aio.Client(weir_server.grpc) as client:
            return await asyncio.gather(*(client.append(it, {"n": n}) for n, it in enumerate(streams)), return_exceptions=True)

    with ThreadPoolExecutor(20) as threads:
        outcomes = asyncio.run(append_all()) if is_async else list(threads.map(append, range(len(streams))))
    stored = {int(entry["n"]): entry.id for stream in ["full", "free"] for entry in weir_client.read(stream)}
    assert stored == {n: it for n, it in enumerate(outcomes) if isinstance(it, str)}
    assert [(type(it), it.reason) for it in outcomes if not isinstance(it, str)] == [(weir.Error, "BACKLOG_FULL")] * 95


def test_a_child_process_has_the_usual_signals(weir_client: weir.Client) -> None:
    codes = []

    def handle(_: weir.Job) -> None:
        child = multiprocessing.get_context("fork").Process(target=time.sleep, args=[3600], daemon=True)
        child.start()
        child.terminate()
        child.join()
        codes.append(child.exitcode)
        # As from `timeout`, which signals its child and then the whole group.
        for _ in range(2):
            signal.raise_signal(signal.SIGTERM)

    weir_client.append("jobs", {"n": 1})
    weir_client.group("jobs", "g").declare().worker(handle).run()
    assert codes == [-signal.SIGTERM]


def test_a_worker_on_a_daemon_thread_drains_at_exit_and_can_still_use_executors(
    weir_client: weir.Client, weir_server: weir.testing.Server
) -> None:
    program = f"""
import asyncio, threading, weir
began = threading.Event()
async def handle(job):
    began.set()
    await asyncio.sleep(0.3)
    await asyncio.to_thread(print, "done")
threading.Thread(target=weir.Client({weir_server.grpc!r}).group("jobs", "g").worker(handle).run, daemon=True).start()
began.wait()
"""
    group = weir_client.group("jobs", "g").declare()
    weir_client.append("jobs", {"n": 1})
    assert subprocess.check_output([sys.executable, "-c", program]) == b"done\n"
    assert group.depth() == (0, 0, 0)


def test_a_handler_can_append_while_its_client_closes(weir_client: weir.Client, weir_server: weir.testing.Server) -> None:
    closing = weir.Client(weir_server.grpc)

    def handle(_: weir.Job) -> None:
        closing.close()
        closing.append("results", {"n": 1})

    weir_client.append("jobs", {"n": 1})
    closing.group("jobs", "g").declare().worker(handle).run()
    assert len(list(weir_client.read("results"))) == 1
    with pytest.raises(ValueError, match="closed"):
        closing.append("results", {"n": 2})


def test_loopback_bypasses_a_proxy_and_an_error_names_it(weir_server: weir.testing.Server, monkeypatch: pytest.MonkeyPatch) -> None:
    with socket.socket() as refusing:
        refusing.bind(("127.0.0.1", 0))
        proxy = f"127.0.0.1:{refusing.getsockname()[1]}"
        for name in ["no_proxy", "no_grpc_proxy", "grpc_proxy"]:
            monkeypatch.delenv(name, raising=False)
        monkeypatch.setenv("https_proxy", f"http://ann:secret@{proxy}")
        weir.Client(weir_server.grpc).append("s", {"n": 1})
        with pytest.raises(weir.Unavailable, match=f"names the proxy {proxy};"):
            weir.Client("weir.invalid:6381", timeout=0.2).append("s", {"n": 1})


def test_a_client_with_one_address_connects_anew() -> None:
    peers = []

    def answer(_request: bytes, context: grpc.ServicerContext) -> bytes:
        peers.append(context.peer())
        if context.peer() == peers[0]:
            context.abort(grpc.StatusCode.UNAVAILABLE, "this connection is to a node without the majority")
        context.send_initial_metadata([FORMAT])
        return APPENDED

    class Balancer(grpc.GenericRpcHandler):
        def service(self, _details: grpc.HandlerCallDetails) -> grpc.RpcMethodHandler:
            return grpc.unary_unary_rpc_method_handler(answer)

    server = grpc.server(ThreadPoolExecutor(1), [Balancer()])
    port = server.add_insecure_port("127.0.0.1:0")
    server.start()
    assert weir.Client(f"127.0.0.1:{port}", timeout=120).append("s", {"n": 1}) == "7-0"
    server.stop(None)


@pytest.mark.parametrize(("said", "message"), [([("weir-format", "17")], "weir upgrade finish"), ([], "a version before 0.9.0")])
def test_nothing_is_sent_to_a_cluster_that_is_too_old(said: list[tuple[str, str]], message: str) -> None:
    methods = set()

    def answer(_request: bytes, context: grpc.ServicerContext) -> bytes:
        context.send_initial_metadata(said)
        return b""

    class Node(grpc.GenericRpcHandler):
        def service(self, details: grpc.HandlerCallDetails) -> grpc.RpcMethodHandler:
            methods.add(details.method)
            return grpc.unary_unary_rpc_method_handler(answer)

    server = grpc.server(ThreadPoolExecutor(1), [Node()])
    port = server.add_insecure_port("127.0.0.1:0")
    server.start()
    with pytest.raises(weir.Error, match=message):
        weir.Client(f"127.0.0.1:{port}", timeout=120 if said else 3).append("s", {"n": 1})
    server.stop(None)
    assert methods == {"/grpc.health.v1.Health/Check"}


def test_a_client_repeats_the_fences_that_it_has_learnt_and_warns_of_another_cluster(caplog: pytest.LogCaptureFixture) -> None:
    said = [("weir-cluster", "new"), ("weir-fences", "old:7")]
    received = []

    def answer(_request: bytes, context: grpc.ServicerContext) -> bytes:
        received.append(dict(context.invocation_metadata()).get("weir-fences"))
        context.send_initial_metadata([FORMAT, *said])
        return APPENDED

    class Node(grpc.GenericRpcHandler):
        def service(self, _details: grpc.HandlerCallDetails) -> grpc.RpcMethodHandler:
            return grpc.unary_unary_rpc_method_handler(answer)

    server = grpc.server(ThreadPoolExecutor(1), [Node()])
    client = weir.Client(f"127.0.0.1:{server.add_insecure_port('127.0.0.1:0')}", timeout=120)
    server.start()
    client.append("s", {"n": 1})
    assert "talks to cluster" not in caplog.text
    said = [("weir-cluster", "other")]
    client.append("s", {"n": 2})
    client.append("s", {"n": 3})
    server.stop(None)
    assert (received[0], received[-1]) == (None, "old:7")
    assert caplog.text.count("talks to cluster other, and no longer to new") == 1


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


def test_a_forked_child_has_an_identity_of_its_own(weir_client: weir.Client, weir_server: weir.testing.Server) -> None:
    program = f"""
import os, weir
client = weir.Client({weir_server.grpc!r})
if child := os.fork():
    os.waitpid(child, 0)
client.append("s", dict(by="parent" if child else "child"))
os._exit(0)
"""
    subprocess.check_call([sys.executable, "-c", program])
    assert [entry["by"] for entry in weir_client.read("s")] == ["child", "parent"]


def test_no_thread_polls_while_a_process_with_a_worker_forks(weir_server: weir.testing.Server) -> None:
    program = f"""
import os, sys, traceback
def print_pollers():
    stacks = [[it.name for it in traceback.extract_stack(frame)] for frame in sys._current_frames().values()]
    print({{"wait" in stack for stack in stacks if "channel_spin" in stack}}, flush=True)
    os._exit(0)
# The hook that is registered first runs last.
os.register_at_fork(before=print_pollers)
import weir
client = weir.Client({weir_server.grpc!r})
client.append("jobs", dict(n=1))
client.group("jobs", "g").declare().worker(lambda job: os.fork()).run()
"""
    assert subprocess.check_output([sys.executable, "-c", program], text=True) == "{True}\n"


def test_a_handler_that_blocks_the_loop_times_out_alone(weir_client: weir.Client) -> None:
    async def handle(job: weir.Job) -> None:
        if job["n"] == "2":
            job.lost.wait()
            worker.stop()
        await asyncio.sleep(0)

    group = weir_client.group("jobs", "g").declare()
    weir_client.append_all("jobs", [{"n": n} for n in range(5)])
    worker = group.worker(handle, concurrency=5, timeout=1)
    worker.run()
    assert group.depth() == (0, 1, 0)


@pytest.mark.parametrize("is_lifespan", [False, True])
def test_a_server_still_gets_its_signal_and_its_worker_drains(weir_client: weir.Client, is_lifespan: bool) -> None:
    must_stop = asyncio.Event()

    async def handle(_: weir.Job) -> None:
        signal.raise_signal(signal.SIGTERM)
        await asyncio.sleep(0.01)

    async def serve() -> None:
        if is_lifespan:
            async with weir.running(group.worker(handle)):
                await must_stop.wait()
        else:
            await weir.run_async(group.worker(handle))

    group = weir_client.group("jobs", "g").declare()
    weir_client.append("jobs", {"n": 1})
    usual = signal.signal(signal.SIGTERM, lambda *_: must_stop.set())
    try:
        asyncio.run(serve())
    finally:
        signal.signal(signal.SIGTERM, usual)
    assert (must_stop.is_set(), group.depth()) == (True, (0, 0, 0))


def test_a_log_is_appended_on_a_condition_searched_and_resumed(weir_client: weir.Client, caplog: pytest.LogCaptureFixture) -> None:
    def numbers(**options: object) -> list[int]:
        return [entry.json("n") for entry in weir_client.read("s", **options)]

    assert weir_client.last("s") is None
    ids = weir_client.append_all("s", [{"n": n} for n in range(40)], last_id="0")
    with pytest.raises(weir.Conflict) as conflict:
        weir_client.append("s", {"n": -1}, last_id=ids[0])
    assert conflict.value.last_id == weir_client.last("s").id == ids[-1]
    with pytest.raises(TypeError, match="write '0'"):
        weir_client.append("s", {"n": -1}, last_id=None)
    assert numbers(after=ids[2], before=ids[5], reverse=True) == [4, 3]
    assert numbers(where="7", limit=3, since=timedelta(days=1)) == [7, 17, 27]
    assert numbers(since=datetime.now(UTC) + timedelta(days=1)) == []
    matches = iter(weir_client.follow("s", after=ids[7], where="7"))
    assert [next(matches).id for _ in range(3)] == [ids[17], ids[27], ids[37]]

    weir_client.call(lambda node: node.streams.TrimStream, streams_pb2.TrimStreamRequest(stream="s", trim={"newest": 1}))
    assert numbers(raise_if_trimmed=True) == numbers(after=ids[38], raise_if_trimmed=True) == [39]
    assert numbers(after=ids[37], raise_if_trimmed=False) == [39]
    assert f"up to {ids[38]} were trimmed" in caplog.text
    with pytest.raises(weir.Trimmed):
        next(iter(weir_client.follow("s", after=ids[37], raise_if_trimmed=True)))

    later = weir_client.append_all("s", [{"n": 46}, {"n": 47}])
    assert next(matches).id == later[1]


@pytest.mark.parametrize("bad", [range(40), range(30, 70), range(60, 100)])
def test_bad_jobs_delay_the_good_ones_of_their_batch_by_less_than_a_second(bad: range) -> None:
    batches = Batches(size=100, max_wait=0)
    batches.end(0, has_failed=True)
    for n in range(100):
        batches.add(Run(make_job({"n": n}, deliveries=2), delivery=None, began_at=0))
    now = 0
    for _ in range(100):
        now = max(now, batches.due_at)
        [run] = batches.running = batches.take_due(now)
        batches.end(now, has_failed=run.job.json("n") in bad)
    assert now < 1


def test_a_request_id_is_the_same_with_and_without_a_condition(weir_client: weir.Client) -> None:
    first = weir_client.append("s", {"n": 1}, request_id="7", last_id="0")
    assert weir_client.append("s", {"n": 1}, request_id="7") == weir_client.append("s", {"n": 1}, request_id="7", last_id="0") == first


def test_a_handler_can_fork_while_grpcio_pauses_its_own_threads(weir_client: weir.Client, weir_server: weir.testing.Server) -> None:
    program = f"""
import os, weir
client = weir.Client({weir_server.grpc!r})
def handle(job):
    if not (child := os.fork()):
        client.append("children", dict(n=1))
        os._exit(0)
    os.waitpid(child, 0)
    worker.stop()
worker = client.group("jobs", "g").declare().worker(handle)
worker.run()
"""
    weir_client.append("jobs", {"n": 1})
    subprocess.check_call([sys.executable, "-c", program], env={**os.environ, "GRPC_ENABLE_FORK_SUPPORT": "1"})
    assert weir_client.last("children")


def test_a_password_file_is_read_as_people_save_it(
    weir_client: weir.Client, weir_server: weir.testing.Server, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    weir_client.call(lambda node: node.cluster.SetUser, cluster_pb2.SetUserRequest(name="ann", rules=["on", ">#sécret", "~*", "+xadd"]))
    for name, value in {"NODE": weir_server.grpc, "USER": "ann", "PASSWORD_FILE": tmp_path / "password"}.items():
        monkeypatch.setenv(f"WEIR_{name}", str(value))
    for encoding in ["utf-8", "utf-8-sig", "utf-16"]:
        (tmp_path / "password").write_bytes("# Ann's\r\n\r\n#sécret\r\nolder".encode(encoding))
        assert weir.Client().append("s", {"n": 1})
    (tmp_path / "password").write_bytes("secret".encode("utf-16-le"))
    with pytest.raises(ValueError, match="save it as UTF-8"):
        weir.Client()


class SilentNode(grpc.GenericRpcHandler):
    """Like a proxy: the first call of a method falls silent after confirming heartbeats, the second gets a 404, and the third is refused for good."""

    def __init__(self) -> None:
        self.calls_count = 0
        self.server = grpc.server(ThreadPoolExecutor(4), [self])
        self.address = f"127.0.0.1:{self.server.add_insecure_port('127.0.0.1:0')}"
        self.server.start()

    def service(self, details: grpc.HandlerCallDetails) -> grpc.RpcMethodHandler:
        is_tail = details.method.endswith("/Tail")

        def answer(requests: Iterator[bytes], context: grpc.ServicerContext) -> Iterator[bytes]:
            # As a node does. If a call ends while grpc.aio still writes to it, that replaces its status by INTERNAL.
            next(requests)
            self.calls_count += 1
            if self.calls_count == 2:
                context.abort(grpc.StatusCode.UNIMPLEMENTED, "")
            if self.calls_count >= 3:
                context.abort(grpc.StatusCode.PERMISSION_DENIED, "the third call")
            context.send_initial_metadata([FORMAT])
            ended = threading.Event()
            context.add_callback(ended.set)
            yield (streams_pb2.TailResponse if is_tail else groups_pb2.ConsumeResponse)(heartbeat_ms=20).SerializeToString()
            ended.wait()

        return grpc.stream_stream_rpc_method_handler(answer)


@pytest.mark.parametrize("kind", ["follower", "worker", "aio follower", "aio worker"])
def test_a_call_goes_on_after_missing_heartbeats_and_after_a_404_of_a_method_that_has_worked(kind: str) -> None:
    node = SilentNode()

    async def handle(_: weir.Job) -> None:
        pass

    async def use_aio() -> None:
        client = weir.aio.Client(node.address, timeout=120)
        await (anext(aiter(client.follow("s"))) if "follower" in kind else client.group("s", "g").worker(handle).run())

    with pytest.raises(weir.Error, match="the third call"):
        if kind.startswith("aio"):
            asyncio.run(use_aio())
        elif kind == "follower":
            list(weir.Client(node.address, timeout=120).follow("s"))
        else:
            weir.Client(node.address, timeout=120).group("s", "g").worker(lambda _: None).run()
    node.server.stop(None)


def test_a_request_id_with_other_entries_is_refused_unless_the_first_wins(weir_client: weir.Client) -> None:
    first = weir_client.append("orders", {"state": "placed", "n": 7}, request_id="order-7")
    assert weir_client.append("orders", {"n": 7, "state": "placed"}, request_id="order-7") == first
    with pytest.raises(weir.Error, match=first) as refused:
        weir_client.append("orders", {"state": "paid", "n": 7}, request_id="order-7")
    assert (refused.value.reason, refused.value.metadata["first_id"]) == ("REQUEST_ID_REUSED", first)
    assert weir_client.append("orders", {"state": "paid"}, request_id="order-7", first_wins=True) == first
    with pytest.raises(weir.Error, match=first):
        weir_client.append_all("orders", [{"n": 1}, {"n": 2}], request_id="order-7", first_wins=True)


def test_a_reader_that_resumes_behind_a_trim_fails_unless_it_allows_gaps(weir_client: weir.Client) -> None:
    ids = weir_client.append_all("log", [{"n": n} for n in range(3)])
    weir_client.call(lambda node: node.streams.TrimStream, streams_pb2.TrimStreamRequest(stream="log", trim={"newest": 1}))
    for entries in (weir_client.read("log", after=ids[0]), weir_client.follow("log", after=ids[0])):
        with pytest.raises(weir.Trimmed):
            list(entries)
    for entries in (weir_client.read("log"), weir_client.read("log", after=ids[0], raise_if_trimmed=False)):
        assert [it.id for it in entries] == ids[2:]
    assert not list(weir_client.read("log", after=ids[2]))
    weir_client.delete("log")
    with pytest.raises(weir.PositionLost):
        list(weir_client.read("log", after=ids[2]))
    assert not list(weir_client.read("log", after=ids[2], raise_if_lost=False))
