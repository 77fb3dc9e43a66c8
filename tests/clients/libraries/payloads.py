"""`payloads.py CASES [WRITER...]` writes each generated case, or checks what the writers have written for it."""

import json
import sys
from datetime import datetime
from pathlib import Path
from typing import Any, Literal

import pydantic
import weir

LEAVES = {"text": str, "integer": int, "float": float, "boolean": bool, "time": datetime}


def type_of(kind: dict[str, Any]) -> Any:  # noqa: ANN401
    if "of" not in kind:
        return LEAVES[kind["kind"]]
    inner = type_of(kind["of"])
    return {"optional": inner | None, "list": list[inner], "object": pydantic.create_model("Object", inner=inner)}[kind["kind"]]


_, file, *writers = sys.argv
with weir.Client() as client:
    for number, case in enumerate(json.loads(Path(file).read_bytes())):
        members = dict(zip("abc", map(type_of, case["kinds"]), strict=True))
        first = pydantic.create_model("First", kind=Literal["first"], a=members["b"])
        second = pydantic.create_model("Second", kind=Literal["second"], **members)
        data = second(kind="second", **dict(zip("abc", case["values"], strict=True)))
        if not writers:
            client.stream(f"python:{number}", first | second).append(data)
        for writer in writers:
            assert client.stream(f"{writer}:{number}", first | second).last().data == data, (writer, case)
