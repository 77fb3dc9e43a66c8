"""How a caller names a job: by its id, or by the request that has appended or scheduled it."""

from typing import Any, TypedDict

from ._entry import id_of, job_id_message
from .v1.groups_pb2 import JobRequest
from .v1.types_pb2 import EntryId

JobName = EntryId | JobRequest


class ByRequest(TypedDict, total=False):
    """In place of a job's id: the `request_id` and the `producer` of its `append` or `schedule`."""

    request_id: str
    producer: str


def job_request(request_id: str, producer: str) -> JobRequest:
    if not (isinstance(request_id, str) and request_id):
        raise TypeError(f"request_id must be text that is not empty, not {request_id!r}")
    return JobRequest(producer=producer, request_id=request_id)


def job_name(job_id: str | None, request_id: str | None = None, producer: str = "app") -> JobName:
    if request_id is None:
        return job_id_message(job_id)  # type: ignore[arg-type]
    if job_id is not None:
        raise TypeError("give a job's id or its `request_id`, not both")
    return job_request(request_id, producer)


def name_fields(name: JobName) -> dict[str, Any]:
    """For a request that has the fields `id` and `request`."""
    return {"request" if isinstance(name, JobRequest) else "id": name}


def shown(name: JobName) -> str:
    return f"{name.request_id} of {name.producer}" if isinstance(name, JobRequest) else id_of(name)
