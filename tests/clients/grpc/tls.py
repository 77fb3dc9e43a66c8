"""grpcio with TLS and a user: appends to STREAM."""

import sys
from base64 import b64encode
from os import environ as env
from pathlib import Path

import grpc

sys.path.append(str(Path(__file__).resolve().parents[3] / "proto"))
v1, services = grpc.protos_and_services("weir/v1/streams.proto")

credentials = grpc.ssl_channel_credentials(Path(env["CA"]).read_bytes())
login = [("authorization", "Basic " + b64encode(f"billing:{env['PASSWORD']}".encode()).decode())]
with grpc.secure_channel(f"localhost:{env['GRPC_PORT']}", credentials) as channel:
    request = v1.AppendRequest(stream=env["STREAM"].encode(), fields=[{"name": b"a", "value": b"b"}])
    services.StreamsStub(channel).Append(request, metadata=login, timeout=30)
