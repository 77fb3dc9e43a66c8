"""Sends one batch of appends once.

Each attempt is a unary call. For a call that stays open, grpcio needs two threads, which cost nearly what it saves, and
which make `fork` unsafe.
"""

from typing import cast

from ._append_queue import Batch, Outcome
from ._entry import id_of
from ._errors import Error, Failure, error_in
from ._node import Node
from ._nodes import Nodes, Steps
from .v1.streams_pb2 import (
    AppendAllRequest,
    AppendManyRequest,
    AppendRequest,
    AppendResult,
)


def attempt(nodes: Nodes, batch: Batch) -> Steps[list[Outcome]]:
    """Returns one outcome for each append."""
    requests = [append.request for append in batch.appends]
    if batch.is_stale:
        return [Failure(Error("this process was frozen"), may_have_happened=False)] * len(requests)
    node = nodes.node_at(batch.leader)
    if isinstance(requests[0], AppendAllRequest):
        response = yield from nodes.once(node, node.streams.AppendAll, requests[0], batch.limit)
        return [response if isinstance(response, Failure) else [id_of(it) for it in response.ids]]
    response = yield from nodes.once(node, node.append_many, AppendManyRequest(appends=cast("list[AppendRequest]", requests)), batch.limit)
    if isinstance(response, Failure):
        # A node that stops may send results before its refusal, which says nothing about them.
        may_hide_results = response.error.reason == "STOPPING"
        return [Failure(response.error, response.may_have_happened or may_hide_results)] * len(requests)
    nodes.note_leaders(response.leaders)
    return [_outcome_of(nodes, node, response.results[at]) for at in range(len(requests))]


def _outcome_of(nodes: Nodes, node: Node, result: AppendResult) -> Outcome:
    if result.HasField("appended"):
        return [id_of(result.appended.id)]
    return Failure.of(nodes.note_failure(node, error_in(result.failure), AppendManyRequest))
