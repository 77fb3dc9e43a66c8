"""redis-py with TLS and a user: appends to STREAM, and is denied another key."""

from os import environ as env

import redis

client = redis.Redis("localhost", int(env["PORT"]), ssl=True, ssl_ca_certs=env["CA"],
                     username="billing", password=env["PASSWORD"])
client.xadd(env["STREAM"], {"a": "b"})
try:
    client.xadd("other", {"a": "b"})
    raise SystemExit("the user may write to any key")
except redis.exceptions.NoPermissionError:
    pass
