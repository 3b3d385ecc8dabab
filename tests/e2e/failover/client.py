"""The Python client of `test_failover`, with the options and the watch of the manual."""

import itertools
import json
import os
import re
import sys
import threading
import time
from pathlib import Path

import grpc

from podling.controlplane.clusterpb import cluster_pb2, cluster_pb2_grpc

PAGE = Path(__file__).parents[3] / "docs/reference/grpc.md"
KIND = cluster_pb2.Kind(api_version="v1", kind="Secret")


def say(line):
    os.write(1, f"{line}\n".encode())


def connect(target, pki, replica, options):
    files = (Path(pki, name).read_bytes() for name in ("ca.crt", "admin.key", "admin.crt"))
    credentials = grpc.ssl_channel_credentials(*files)
    options = [*options, ("grpc.use_local_subchannel_pool", 1)]
    while True:  # The kernel picks a replica for each connection.
        channel = grpc.secure_channel(target, credentials, options)
        ask = cluster_pb2_grpc.ClusterStub(channel).Status
        try:
            if ask(cluster_pb2.StatusRequest(), 10, wait_for_ready=True).replica == replica:
                return channel
        except grpc.RpcError as error:
            say(f"failed {error.code().name}")
        channel.close()
        time.sleep(0.05)


def write(channel, namespace, prefix):
    for number in itertools.count():
        secret = json.dumps({"metadata": {"name": f"{prefix}-{number}"}}).encode()
        request = cluster_pb2.CreateRequest(kind=KIND, namespace=namespace, object=secret)
        try:
            cluster_pb2_grpc.ObjectsStub(channel).Create(request, timeout=2)
            say(f"wrote {prefix}-{number}")
        except grpc.RpcError as error:
            say(f"failed {error.code().name}")
        time.sleep(0.2)


def main(target, pki, replica, namespace, prefix):
    manual = {}
    for example in re.findall(r"```python\n(.*?)```", PAGE.read_text(), re.DOTALL)[1:]:
        exec(example, manual)
    channel = connect(target, pki, replica, manual["OPTIONS"])
    threading.Thread(target=write, args=(channel, namespace, prefix), daemon=True).start()
    seen = set()
    for objects in manual["follow"](channel, KIND, namespace):
        for name in objects.keys() - seen:
            say(f"saw {name}")
        seen.update(objects)


if __name__ == "__main__":
    main(*sys.argv[1:])
