"""What a client needs to reach a cluster, from its arguments or from the environment."""

import base64
import codecs
import os
from collections.abc import Sequence
from dataclasses import dataclass, field
from pathlib import Path

_DEV_NODES = "127.0.0.1:6381,127.0.0.1:6391,127.0.0.1:6401"

Metadata = tuple[tuple[str, str], ...]


@dataclass(frozen=True)
class Tls:
    """Certificates in PEM. Without `ca`, the usual public authorities are trusted."""

    ca: bytes | None = None
    cert: bytes | None = None
    key: bytes | None = field(default=None, repr=False)


class Settings:
    def __init__(
        self, nodes: str | Sequence[str] | None, user: str | None, password: str | None, tls: Tls | None, timeout: float, proxy: bool
    ) -> None:
        if nodes is None:
            nodes = os.environ.get("WEIR_NODE") or _DEV_NODES
            user = user or os.environ.get("WEIR_USER")
            password = password or os.environ.get("WEIR_PASSWORD") or _password_of_file()
            tls = tls or _tls_of_environment()
        self.addresses = nodes.replace(",", " ").split() if isinstance(nodes, str) else nodes
        if not self.addresses or any("://" in address or ":" not in address for address in self.addresses):
            raise ValueError("name the gRPC ports of the nodes, such as '127.0.0.1:6381,127.0.0.1:6391'")
        login = base64.b64encode(f"{user or 'default'}:{password or ''}".encode()).decode()
        self.login: Metadata = (("authorization", f"Basic {login}"),) if user or password else ()
        self.tls = tls
        if not (isinstance(timeout, int | float) and timeout > 0):
            raise ValueError(f"`timeout` must be a number of seconds above 0, not {timeout!r}")
        self.timeout = timeout
        self.proxy = proxy


def _password_of_file() -> str | None:
    """The first line that is neither empty nor a comment, as the `weir` command reads it."""
    if not (path := os.environ.get("WEIR_PASSWORD_FILE")):
        return None
    content = Path(path).read_bytes()
    text = content.decode("utf-16" if content.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)) else "utf-8-sig")
    if "\0" in text:
        raise ValueError(f"WEIR_PASSWORD_FILE names {path}, which is not text: save it as UTF-8")
    lines = [line.removesuffix("\r") for line in text.split("\n") if line.strip()]
    if not lines:
        raise ValueError(f"WEIR_PASSWORD_FILE names {path}, which is empty")
    return next((line for line in lines if line.split()[0].strip("#")), lines[0])


def _tls_of_environment() -> Tls | None:
    paths = [os.environ.get(f"WEIR_TLS_{part}") for part in ("CA", "CERT", "KEY")]
    return Tls(*(Path(path).read_bytes() if path else None for path in paths)) if any(paths) else None
