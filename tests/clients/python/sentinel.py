"""Appends through redis-py's Sentinel client for ever, and prints each id. An error reply ends it."""
import functools
import itertools
import sys
import time

from redis import Sentinel
from redis.backoff import ConstantBackoff
from redis.retry import Retry

name, user, password, authority, *ports = sys.argv[1:]
options = {"username": user, "password": password, "ssl": True, "ssl_ca_certs": authority, "socket_timeout": 5}
nodes = Sentinel([("127.0.0.1", int(port)) for port in ports], sentinel_kwargs=options, **options)
weir = nodes.master_for("mymaster", decode_responses=True)
retry = Retry(ConstantBackoff(0.1), retries=100)
for number in itertools.count():
    append = functools.partial(weir.xadd, name, {"number": number}, idmp=("producer", str(number)))
    print(retry.call_with_retry(append, fail=print), flush=True)
    time.sleep(0.02)
