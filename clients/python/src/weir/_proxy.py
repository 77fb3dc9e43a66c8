"""The HTTP proxy that grpcio takes from the environment."""

import ipaddress
import os

# In the order in which grpcio reads them.
_VARIABLES = ("grpc_proxy", "https_proxy", "http_proxy")


def may_use_proxy(address: str) -> bool:
    """A proxy would take a loopback address for its own."""
    host = address.rpartition(":")[0].strip("[]")
    try:
        return not ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host.lower() != "localhost"


def proxy_hint() -> str:
    """The end of the message for a node that has not answered. Empty without a proxy."""
    for name in _VARIABLES:
        if url := os.environ.get(name):
            without_password = url.rpartition("@")[2]
            return f" (`{name}` names the proxy {without_password}; `no_proxy` or `proxy=False` bypass it)"
    return ""
