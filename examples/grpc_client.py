"""Prints a cluster's leader and watches its pods, over gRPC.

python examples/grpc_client.py ~/.podling [SECONDS]
"""

import json
import subprocess
import sys
from pathlib import Path

import grpc

from podling.controlplane.clusterpb import cluster_pb2 as pb
from podling.controlplane.clusterpb import cluster_pb2_grpc as rpc

root = Path(sys.argv[1]).expanduser()
seconds = int(sys.argv[2]) if len(sys.argv) > 2 else 30
# This target stays valid when a replica is lost: gRPC reconnects, and another one answers.
status = [sys.executable, "-m", "podling", "--dir", root, "status", "--output", "json"]
target = json.loads(subprocess.check_output(status))["grpc_target"]
ca, key, certificate = (
    (root / "pki" / n).read_bytes() for n in ("ca.crt", "admin.key", "admin.crt")
)
credentials = grpc.ssl_channel_credentials(ca, key, certificate)
with grpc.secure_channel(target, credentials) as channel:
    print("leader:", rpc.ClusterStub(channel).Status(pb.StatusRequest()).leader, flush=True)
    pods = pb.Kind(api_version="v1", kind="Pod")
    request = pb.WatchRequest(kind=pods, namespace="default", timeout_seconds=seconds)
    for event in rpc.ObjectsStub(channel).Watch(request):
        if event.object:
            pod = json.loads(event.object)
            print(pb.WatchEvent.Type.Name(event.type), pod["metadata"]["name"], flush=True)
