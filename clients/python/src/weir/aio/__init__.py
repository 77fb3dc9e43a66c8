"""The client for asyncio. Everything is awaited, and no call takes a thread. Jobs, errors and options are those of `weir`."""

from .._worker import run_async as run
from .._worker import running
from ._client import Client
from ._group import Group
from ._reading import Entries
from ._stream import Stream
from ._worker import Worker

__all__ = ["Client", "Entries", "Group", "Stream", "Worker", "run", "running"]
