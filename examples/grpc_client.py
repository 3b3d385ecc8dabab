"""Prints a cluster's leader and watches its pods, over gRPC.

python examples/grpc_client.py ~/.podling [SECONDS]
"""

import json
import sys

from podling.connect import grpc_channel
from podling.controlplane.clusterpb import cluster_pb2 as pb
from podling.controlplane.clusterpb import cluster_pb2_grpc as rpc

seconds = int(sys.argv[2]) if len(sys.argv) > 2 else 30
with grpc_channel(sys.argv[1]) as channel:
    # During an election, no replica is ready.
    status = rpc.ClusterStub(channel).Status(pb.StatusRequest(), timeout=15, wait_for_ready=True)
    print("leader:", status.leader, flush=True)
    pods = pb.Kind(api_version="v1", kind="Pod")
    request = pb.WatchRequest(kind=pods, namespace="default", timeout_seconds=seconds)
    for event in rpc.ObjectsStub(channel).Watch(request, wait_for_ready=True):
        if event.object:
            pod = json.loads(event.object)
            print(pb.WatchEvent.Type.Name(event.type), pod["metadata"]["name"], flush=True)
