"""The loop over the pages of a read, for the blocking client and for `weir.aio`. It does no I/O."""

import asyncio
import inspect
from abc import ABC, abstractmethod
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from functools import partial
from itertools import chain
from typing import Generic

from ._cursor import Callback, Cursor, EntryType, Page
from ._entry import Entry
from ._errors import Error, InvalidPayload

OnInvalid = Callable[[InvalidPayload], object]
NextPage = Callable[[], Awaitable[Page | None]]


class BaseEntries(ABC, Generic[EntryType]):
    def __init__(self, cursor: Cursor, convert: Callable[[Entry], EntryType], on_invalid: OnInvalid | None) -> None:
        self._cursor = cursor
        self._convert = convert
        self._on_invalid = on_invalid
        self._is_unfinished = False

    def close(self) -> None:
        """Ends the loop. Another thread may call it, or with `weir.aio` another task."""
        self._is_unfinished = False
        self._end_call()

    @abstractmethod
    def _end_call(self) -> None:
        """Cancels the call, and starts no other."""

    def _begin_loop(self) -> None:
        """Refuses a second loop after an unfinished one. It would end at once, and look like the end of the stream."""
        if self._is_unfinished:
            raise RuntimeError("these entries serve only one loop; to wait with a timeout, keep `aiter(entries)` and pass it to `anext`")
        self._is_unfinished = True

    def _item_of(self, entry: Entry) -> EntryType | Callback:
        try:
            return self._convert(entry)
        except InvalidPayload as error:
            if not self._on_invalid:
                raise
            return partial(self._on_invalid, error)

    def _items_of(self, page: Page) -> Iterator[EntryType | Callback]:
        """The entries for the loop, and the callbacks that are due between them."""
        return chain(map(self._item_of, page.entries), page.callbacks)


class AsyncLoop(AsyncIterator[EntryType]):
    """A cancellation would end an asynchronous generator. This iterator keeps its place, so `anext` may have a timeout."""

    def __init__(self, entries: BaseEntries[EntryType], next_page: NextPage) -> None:
        self._entries = entries
        self._next_page = next_page
        self._page: asyncio.Task[Page | None] | None = None
        self._items: Iterator[EntryType | Callback] = iter(())
        self._has_ended = False

    def __del__(self) -> None:
        """Ends the call when a loop is left by `break`, which only drops the iterator."""
        self._end()

    async def aclose(self) -> None:
        """Ends the loop."""
        self._entries.close()
        self._end()

    def _end(self) -> None:
        self._has_ended = True
        self._entries._end_call()

    async def __anext__(self) -> EntryType:
        try:
            return await self._next_entry()
        except asyncio.CancelledError as cancellation:
            # A traceback that refers to this iterator would keep its call open.
            del self
            raise cancellation.with_traceback(None) from None
        except BaseException:
            self._end()
            raise

    async def _next_entry(self) -> EntryType:
        if (task := asyncio.current_task()) and task.cancelling():
            # Ctrl-C has come while the loop's body worked. It arrives at the next wait, which may be many entries away.
            await asyncio.sleep(0)
        while not self._has_ended:
            for item in self._items:
                if not callable(item):
                    return item
                if inspect.isawaitable(result := item()):
                    await result
            await self._take_page()
        raise StopAsyncIteration

    async def _take_page(self) -> None:
        if not self._page:
            self._page = asyncio.create_task(_fetch(self._entries, self._next_page))
            # Nobody may be left to ask for its error.
            self._page.add_done_callback(lambda it: it.cancelled() or it.exception())
        task = self._page
        # A cancellation of `wait` leaves the task alone.
        await asyncio.wait([task])
        if task is not self._page:
            raise RuntimeError("two tasks wait for the same entries")
        self._page = None
        if task.cancelled():
            raise Error("the read was cancelled, but not by its loop")
        if page := task.result():
            self._items = self._entries._items_of(page)
        else:
            await self.aclose()


async def _fetch(entries: BaseEntries[EntryType], next_page: NextPage) -> Page | None:
    try:
        return await next_page()
    except asyncio.CancelledError:
        # An event loop that ends cancels all its tasks. A thread that still waits for the page would keep the process from ending.
        entries._end_call()
        raise
