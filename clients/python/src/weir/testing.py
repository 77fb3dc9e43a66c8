"""A throwaway Weir for tests. It needs the program `weir` on the path, or in `WEIR_PROGRAM`."""

import json
import os
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass


@dataclass(frozen=True)
class Server:
    """The addresses of a node, each as `HOST:PORT`."""

    grpc: str
    resp: str
    http: str


@contextmanager
def temporary_server() -> Iterator[Server]:
    """Runs an empty node on free ports. It leaves nothing behind, even if this process is killed."""
    command = [os.environ.get("WEIR_PROGRAM", "weir"), "dev", "--temporary", "--json", "--parent", str(os.getpid())]
    try:
        # In its own session it can still clean up when this process's whole group is killed.
        process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, start_new_session=True)
    except FileNotFoundError:
        raise FileNotFoundError(f"cannot find {command[0]}: put it on the path, or set WEIR_PROGRAM") from None
    with process:
        try:
            line = process.stdout.readline() if process.stdout else b""
            if not line:
                raise RuntimeError(f"`weir dev` has ended with the code {process.wait()}; its error is on stderr")
            node = json.loads(line)["nodes"][0]
            yield Server(node["grpc"], node["resp"], node["http"])
        finally:
            process.terminate()
