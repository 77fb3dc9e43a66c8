"""The JSON of a job's result and of its saved value."""

import dataclasses
import json
from contextlib import suppress
from datetime import date
from decimal import Decimal
from enum import Enum
from typing import Any
from uuid import UUID


def json_of(value: object) -> bytes:
    return json.dumps(value, ensure_ascii=False, allow_nan=False, separators=(",", ":"), default=_members_of).encode()


def value_in(stored: bytes | None) -> Any:  # noqa: ANN401
    """A Redis client may have stored what is no JSON. That comes as text."""
    if stored is None:
        return None
    with suppress(ValueError, RecursionError):
        return json.loads(stored)
    return stored.decode(errors="replace")


def _members_of(value: object) -> object:
    if dataclasses.is_dataclass(value):
        return {field.name: getattr(value, field.name) for field in dataclasses.fields(value)}
    if dump := getattr(value, "model_dump", None):
        return dump(mode="json")
    if isinstance(value, date):
        return value.isoformat()
    if isinstance(value, Enum):
        return value.value
    if isinstance(value, Decimal | UUID):
        return str(value)
    raise TypeError(f"it has a {type(value).__name__}")
