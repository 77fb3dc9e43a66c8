"""Which writes go alone after their batch. The node has only `CallMany`, so a call of their own ends as unimplemented."""

import asyncio
from collections.abc import Awaitable, Callable
from concurrent.futures import ThreadPoolExecutor

import grpc

import weir
from weir.v1.calls_pb2 import CallManyRequest, CallManyResponse

REFUSAL = {"failure": {"code": grpc.StatusCode.RESOURCE_EXHAUSTED.value[0], "reason": "OVERLOADED", "metadata": {"outcome": "NONE"}}}
REMOVAL = {"unschedule": {"existed": True}}


def outcomes(refused: int | None, calls: Callable[[weir.aio.Client], list[Awaitable[object]]]) -> list[object]:
    """The node refuses the write at this place of each batch, or else breaks off the call. An error stands as its code."""

    def check(_request: bytes, context: grpc.ServicerContext) -> bytes:
        context.send_initial_metadata([("weir-format", "18")])
        return b""

    def call_many(request: bytes, context: grpc.ServicerContext) -> bytes:
        if refused is None:
            context.abort(grpc.StatusCode.UNAVAILABLE, "")
        count = len(CallManyRequest.FromString(request).writes)
        return CallManyResponse(writes=[REFUSAL if at == refused else REMOVAL for at in range(count)]).SerializeToString()

    async def main() -> list[object]:
        async with weir.aio.Client(f"127.0.0.1:{port}", timeout=120) as client:
            return await asyncio.gather(*calls(client), return_exceptions=True)

    services = {"grpc.health.v1.Health": ("Check", check), "weir.v1.Calls": ("CallMany", call_many)}
    handlers = [grpc.method_handlers_generic_handler(it, {name: grpc.unary_unary_rpc_method_handler(run)}) for it, (name, run) in services.items()]
    server = grpc.server(ThreadPoolExecutor(2), handlers)
    port = server.add_insecure_port("127.0.0.1:0")
    server.start()
    try:
        return [it.code.name if isinstance(it, weir.Error) else it for it in asyncio.run(main())]
    finally:
        server.stop(None)


def test_after_a_lost_batch_only_a_write_that_is_safe_to_repeat_goes_alone() -> None:
    assert outcomes(None, lambda it: [it.schedule("s", {"n": 1}, delay=3600), it.unschedule("s", "a")]) == ["UNIMPLEMENTED", "UNAVAILABLE"]


def test_a_refused_write_goes_alone_unless_a_later_one_of_its_name_has_a_result() -> None:
    def twice(client: weir.aio.Client) -> list[Awaitable[object]]:
        return [client.unschedule("s", "a"), client.unschedule("s", "a")]

    assert outcomes(0, twice) == ["RESOURCE_EXHAUSTED", True]
    assert outcomes(1, twice) == [True, "UNIMPLEMENTED"]
