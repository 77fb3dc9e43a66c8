"""The client for asyncio. Everything is awaited, and no call takes a thread. Jobs, errors and options are those of `weir`."""

from .._worker import Running, running
from .._worker import run_async as run
from ._client import Client
from ._group import Group
from ._reading import Entries
from ._stream import Stream
from ._worker import Worker

__all__ = ["Client", "Entries", "Group", "Running", "Stream", "Worker", "run", "running"]
