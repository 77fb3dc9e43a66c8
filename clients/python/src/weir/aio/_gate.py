"""`Gate`: lets a burst of calls begin a few at a time, so that none times out only because of the others."""

import asyncio
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from .._errors import Error, Unavailable

_CALLS_MAX = 200

# After these seconds a call gives up its place, so that a shard without a leader doesn't stop the calls for others.
_PLACE_TIME = 1.0


def expired() -> Unavailable:
    """The error of a call whose timeout has passed before its turn."""
    return Unavailable("no node has served the calls before this one in time")


class Gate:
    def __init__(self, timeout: float) -> None:
        self._timeout = timeout
        self._places = asyncio.Semaphore(_CALLS_MAX)
        self._answered_at = 0.0

    @asynccontextmanager
    async def turn(self, since: float | None = None) -> AsyncIterator[float]:
        """Gives the call's deadline. Its wait, which may have begun elsewhere, counts only since a call was last answered."""
        called_at = time.monotonic() if since is None else since
        await self._places.acquire()

        def leave() -> None:
            if not timer.cancelled():
                timer.cancel()
                self._places.release()

        timer = asyncio.get_running_loop().call_later(_PLACE_TIME, leave)
        try:
            deadline = max(called_at, self._answered_at) + self._timeout
            if deadline <= time.monotonic():
                raise expired()
            yield deadline
            self._answered_at = time.monotonic()
        except Error as error:
            if not error.is_temporary:
                self._answered_at = time.monotonic()
            raise
        finally:
            leave()
