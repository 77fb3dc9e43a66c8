"""The states, results and cancellation of jobs."""

import asyncio
import threading
from dataclasses import dataclass
from functools import partial

import pytest

import weir
from weir.testing import Server, work_until_empty
from weir.v1 import streams_pb2


@dataclass
class Page:
    number: int


def test_a_result_is_kept_as_json_or_is_dropped_with_a_warning(weir_client: weir.Client, caplog: pytest.LogCaptureFixture) -> None:
    returned = [None, {"text": "Köln"}, Page(7), "x" * 9000, {1, 2}]
    group = weir_client.group("jobs", "g").declare(keep_outcomes=3600)
    ids = weir_client.append_all("jobs", [{"n": n} for n in range(len(returned))])
    work_until_empty(weir_client.group("jobs", "plain").declare(), lambda job: returned[job.json("n")])
    assert not caplog.records
    work_until_empty(group, lambda job: returned[job.json("n")])
    states = [group.wait(it) for it in ids]
    assert [it.result for it in states[:3]] == [None, {"text": "Köln"}, {"number": 7}]
    with pytest.raises(weir.ResultDropped, match="8 KiB"):
        _ = states[3].result
    assert [it.result_dropped for it in states] == [False, False, False, True, True]
    assert "9002 bytes" in caplog.messages[0]
    assert "it has a set" in caplog.messages[1]


def test_a_wait_fails_if_its_time_is_over_or_no_outcome_can_come(weir_client: weir.Client) -> None:
    group = weir_client.group("jobs", "g").declare()
    job_id = weir_client.append("jobs", {"n": 1})
    with pytest.raises(weir.NoOutcome, match="keep_outcomes"):
        group.wait(job_id)
    with pytest.raises(TimeoutError, match=job_id):
        group.declare(keep_outcomes=3600).wait(job_id, timeout=0.02)
    with pytest.raises(weir.NoOutcome, match="doesn't have"):
        group.wait("1-1")
    assert group.cancel(job_id, reason="withdrawn").waits_for == "consumer"
    with pytest.raises(weir.JobFailed, match="cancelled: withdrawn"):
        _ = group.wait(job_id, timeout=0).result
    with pytest.raises(ValueError, match="no id of a job"):
        group.cancel(job_id.partition("-")[0])
    with pytest.raises(weir.Error, match="not exist"):
        weir_client.group("jobs", "other").wait(job_id)


def test_a_condition_that_is_none_changes_nothing(weir_client: weir.Client) -> None:
    group = weir_client.group("jobs", "g").declare()
    for call in (group.cancel, group.redrive, partial(weir_client.erase, "jobs")):
        with pytest.raises(TypeError, match="`having` is None"):
            call(where="a", having=None)


def test_a_slip_in_an_argument_is_refused_by_its_name(weir_client: weir.Client) -> None:
    group = weir_client.group("jobs", "g").declare(rate=0)
    slips = {
        "request_id": partial(weir_client.append, "jobs", {"n": 1}, request_id=""),
        "name": partial(weir_client.schedule, "jobs", {"n": 1}, delay=60, name=""),
        "delay": partial(weir_client.schedule, "jobs", {"n": 1}, delay=True),
        "having": lambda: list(weir_client.read("jobs", having="")),
        "where": partial(group.cancel, state="waiting", where=""),
    }
    for name, call in slips.items():
        with pytest.raises((TypeError, ValueError), match=name):
            call()


def test_a_cancellation_does_not_overtake_the_append_of_its_request_id(weir_server: Server) -> None:
    async def main() -> list[str]:
        async with weir.aio.Client(weir_server.grpc) as client:
            group = await client.group("unawaited", "g").declare()
            _, before = await asyncio.gather(client.append("unawaited", {"n": 1}, request_id="r"), group.cancel(request_id="r"))
            return [before.name, (await group.state(request_id="r")).name]

    assert asyncio.run(main()) == ["waiting", "cancelled"]


def test_each_job_of_a_batch_gets_its_result_however_large_they_are_together(weir_client: weir.Client) -> None:
    group = weir_client.group("jobs", "g").declare(keep_outcomes=3600)
    ids = weir_client.append_all("jobs", [{"n": n} for n in range(700)])
    worker = group.batch_worker(lambda jobs: [job["n"].zfill(8000) for job in jobs], size=700, max_wait=3600)
    thread = threading.Thread(target=worker.run)
    thread.start()
    assert [group.wait(ids[n]).result.lstrip("0") for n in (1, 350, 699)] == ["1", "350", "699"]
    worker.stop()
    thread.join()


def test_a_redrive_that_leaves_letters_fails_and_add_missing_serves_only_its_group(weir_client: weir.Client) -> None:
    group = weir_client.group("jobs", "g").declare()
    other = weir_client.group("jobs", "other").declare()
    weir_client.append("jobs", {"n": 1})

    def reject(_: weir.Job) -> None:
        raise weir.Reject("bad")

    work_until_empty(group, reject)
    work_until_empty(other, lambda _: None)
    weir_client.call(lambda node: node.streams.TrimStream, streams_pb2.TrimStreamRequest(stream="jobs", trim={"newest": 0}))
    with pytest.raises(weir.LettersKept, match="add_missing"):
        group.redrive()
    assert group.redrive(add_missing=True).redriven == 1
    assert [it.depth().waiting for it in (group, other)] == [1, 0]
