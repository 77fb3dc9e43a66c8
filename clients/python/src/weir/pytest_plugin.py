"""Fixtures that pytest finds by itself."""

from collections.abc import Iterator

import pytest

from ._client import Client
from .testing import Server, temporary_server


@pytest.fixture
def weir_server() -> Iterator[Server]:
    """An empty Weir for one test."""
    with temporary_server() as server:
        yield server


@pytest.fixture
def weir_client(weir_server: Server) -> Iterator[Client]:
    """A client of `weir_server`."""
    with Client(weir_server.grpc) as client:
        yield client
