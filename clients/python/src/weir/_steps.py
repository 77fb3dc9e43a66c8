"""The logic of a call is a generator that yields its I/O as steps. So the blocking client and `weir.aio` share it."""

from collections.abc import Awaitable, Callable, Generator
from typing import Any, TypeVar

_Step = TypeVar("_Step")
_T = TypeVar("_T")


def drive(steps: Generator[_Step, Any, _T], perform: Callable[[_Step], object]) -> _T:
    """Performs each step, and resumes the generator with its result or its exception."""
    try:
        step = next(steps)
        while True:
            try:
                result = perform(step)
            except BaseException as error:  # noqa: BLE001 - The generator raises it again, or handles it.
                step = steps.throw(error)
            else:
                step = steps.send(result)
    except StopIteration as end:
        return end.value  # type: ignore[no-any-return]


async def drive_async(steps: Generator[_Step, Any, _T], perform: Callable[[_Step], Awaitable[object]]) -> _T:
    try:
        step = next(steps)
        while True:
            try:
                result = await perform(step)
            except BaseException as error:  # noqa: BLE001 - The generator raises it again, or handles it.
                step = steps.throw(error)
            else:
                step = steps.send(result)
    except StopIteration as end:
        return end.value  # type: ignore[no-any-return]
