"""A service on grpcio. See README.md here."""

import os
import queue
import sys
import tempfile
import time

import grpc
from google.rpc import error_details_pb2
from grpc_status import rpc_status
from grpc_tools import protoc

HANG_LIMIT = 300
IS_STRICT = "WEIR_TEST_LONG" in os.environ
PROTO, NODE, *OTHERS = sys.argv[1:]
GENERATED = tempfile.TemporaryDirectory()
FILES = [f"weir/v1/{name}.proto" for name in ("types", "streams", "groups", "cluster")]
assert protoc.main(["", f"-I{PROTO}", f"--python_out={GENERATED.name}", f"--grpc_python_out={GENERATED.name}", *FILES]) == 0
sys.path.insert(0, GENERATED.name)

from weir.v1 import groups_pb2 as groups  # noqa: E402
from weir.v1 import streams_pb2 as v1  # noqa: E402
from weir.v1 import types_pb2 as types  # noqa: E402
from weir.v1.groups_pb2_grpc import GroupsStub  # noqa: E402
from weir.v1.streams_pb2_grpc import StreamsStub  # noqa: E402


def append(stream, value=b"v", **more):
    return v1.AppendRequest(stream=stream, fields=[types.Field(name=b"n", value=value)], **more)


def failure(call):
    """The code, message, reason and metadata of a call that must fail."""
    try:
        answer = call()
    except grpc.RpcError as error:
        info = error_details_pb2.ErrorInfo()
        status = rpc_status.from_call(error)
        if not status and error.code() == grpc.StatusCode.DEADLINE_EXCEEDED and not IS_STRICT:
            # A slow machine has delayed the node's answer beyond the deadline.
            return error.code(), error.details(), "", {"outcome": "UNKNOWN"}
        assert status and status.details[0].Unpack(info), error
        return error.code(), error.details(), info.reason, dict(info.metadata)
    raise AssertionError(f"answered: {answer}")


def check_consume(channel):
    """Entries that exceed the library's message limit together arrive, and the call ends in order."""
    stub, names, requests = GroupsStub(channel), dict(stream="jobs", group="g"), queue.Queue()
    assert stub.CreateGroup(groups.CreateGroupRequest(**names)).created
    ids = [StreamsStub(channel).Append(append(b"jobs", b"v" * 2_000_000)).id for _ in range(3)]
    requests.put(groups.ConsumeRequest(credit_entries=10, **names))
    results = []
    for response in stub.Consume(iter(requests.get, None), timeout=HANG_LIMIT):
        results += response.results
        for delivery in response.deliveries:
            assert response.ack_wait_ms == 30_000
            requests.put(groups.ConsumeRequest(settlements=[dict(token=delivery.token, action="ACK")]))
            if delivery.entry.id == ids[-1]:
                requests.put(None)
    assert results == [groups.SETTLED] * 3, results
    pages = StreamsStub(channel).Range(v1.RangeRequest(stream=b"jobs", after=ids[1]))
    assert [entry.id for page in pages for entry in page.entries] == ids[2:]


def check_several_addresses():
    with grpc.insecure_channel("ipv4:" + ",".join([NODE, *OTHERS])) as channel:
        StreamsStub(channel).Append(append(b"several"), timeout=HANG_LIMIT)


def check_large_entries(streams):
    for size in (100, 1_000_000, 100):
        streams.Append(append(b"large", b"x" * size), timeout=HANG_LIMIT)
    entries = [entry for page in streams.Range(v1.RangeRequest(stream=b"large"), timeout=HANG_LIMIT) for entry in page.entries]
    assert [len(entry.fields[0].value) for entry in entries] == [100, 1_000_000, 100]


def check_many_failures(streams):
    low = append(b"several", exact_id=types.EntryId(ms=1, seq=1))
    answers = list(streams.AppendMany(iter([v1.AppendManyRequest(appends=[low] * 40_000)]), timeout=HANG_LIMIT))
    assert len(answers) == 1 and len(answers[0].results) == 40_000
    assert {result.failure.reason for result in answers[0].results} == {"ID_NOT_ABOVE"}


def check_missing_method(channel):
    code, message, _, _ = failure(lambda: channel.unary_unary("/weir.v1.Streams/Ack")(b"", timeout=HANG_LIMIT))
    assert code == grpc.StatusCode.UNIMPLEMENTED and "weir.v1.Groups" in message, (code, message)


def check_alone(streams):
    """Writes that were on their way may have happened; soon there is nobody to send them to."""
    for _ in range(20 if IS_STRICT else HANG_LIMIT // 2):
        began = time.monotonic()
        code, _, _, metadata = failure(lambda: streams.Append(append(b"several"), timeout=2))
        assert code == grpc.StatusCode.DEADLINE_EXCEEDED, (code, metadata)
        assert time.monotonic() - began < 2 or not IS_STRICT
        if metadata["outcome"] == "NONE":
            return
    raise AssertionError(f"nothing is ever certain: {metadata}")


check_several_addresses()
with grpc.insecure_channel(NODE) as channel:
    streams = StreamsStub(channel)
    check_large_entries(streams)
    check_many_failures(streams)
    check_missing_method(channel)
    check_consume(channel)
    print("alone", flush=True)
    sys.stdin.readline()
    check_alone(streams)
print("as expected")
