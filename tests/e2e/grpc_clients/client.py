"""The Python client. The package describes its arguments and output."""

# ruff: noqa: T201
import asyncio
import json
import sys
import time
from pathlib import Path

import grpc
from google.rpc.error_details_pb2 import ErrorInfo
from grpc_status import rpc_status

from podling.connect import grpc_channel
from podling.controlplane.clusterpb import cluster_pb2 as pb
from podling.controlplane.clusterpb.cluster_pb2_grpc import ObjectsStub, PodsStub

mode, _, folder, namespace, number = sys.argv[1:]
CONFIG_MAPS = {"kind": pb.Kind(api_version="v1", kind="ConfigMap"), "namespace": namespace}
DEPLOYMENTS = {"kind": pb.Kind(api_version="apps/v1", kind="Deployment"), "namespace": namespace}
# On a starved machine, a replica can fail a health check.
WAIT = {"wait_for_ready": True}


def connect(user, **arguments):
    return grpc_channel(f"{folder}/{user}.kubeconfig", **arguments)


def create(stub, **options):
    body = b'{"metadata": {"generateName": "note-", "labels": {"note": ""}}}'
    return json.loads(stub.Create(pb.CreateRequest(**CONFIG_MAPS, object=body), **options).object)


def failure(call, *arguments):
    try:
        call(*arguments, **WAIT)
    except grpc.RpcError as error:
        return error
    raise AssertionError("the call succeeded")


def roll_out(objects, wanted):
    for event in objects.Watch(pb.WatchRequest(**DEPLOYMENTS), **WAIT):
        if json.loads(event.object)["status"].get("availableReplicas") == wanted:
            return print("rollout", wanted)
    raise AssertionError("the watch has ended")


def deploy(objects, pods):
    request = pb.ApplyRequest(manifests=Path(folder, "app.yaml").read_text(), namespace=namespace)
    for _ in range(2):
        first = objects.Apply(request, **WAIT).objects[0]
        print("apply", first.kind.kind, f"created={json.dumps(first.created)}")
    roll_out(objects, 1)
    scale = {"subresource": "scale", "patch": b'{"spec": {"replicas": 2}}'}
    objects.Patch(pb.PatchRequest(**DEPLOYMENTS, name="web", **scale), **WAIT)
    roll_out(objects, 2)
    request = pb.ListRequest(kind=pb.Kind(api_version="v1", kind="Pod"), namespace=namespace)
    name = json.loads(objects.List(request, **WAIT).objects[0])["metadata"]["name"]
    log = pods.Logs(pb.LogsRequest(namespace=namespace, name=name, follow=True), **WAIT)
    print("logs", next(log).data.decode().strip())
    log.cancel()
    command = "sh", "-c", "read word; echo $word back; exit 3"
    start = pb.ExecRequest(start=pb.ExecStart(namespace=namespace, name=name, command=command))
    *output, last = pods.Exec(iter([start, pb.ExecRequest(stdin=b"hello\n")]), **WAIT)
    print("exec", b"".join(each.stdout for each in output).decode().strip(), last.exit_code)


def sign_in():
    with connect("token") as channel:
        kind = pb.Kind(api_version="authentication.k8s.io/v1", kind="SelfSubjectReview")
        review = ObjectsStub(channel).Create(pb.CreateRequest(kind=kind, object=b"{}"), **WAIT)
        print("token", json.loads(review.object)["status"]["userInfo"]["username"])
    with connect("reader") as channel:
        ObjectsStub(channel).List(pb.ListRequest(**CONFIG_MAPS), **WAIT)
        if failure(create, ObjectsStub(channel)).code() == grpc.StatusCode.PERMISSION_DENIED:
            print("reader may list, and may not create")


async def burst(name):
    async with connect("admin", aio=True) as channel:
        get, request = ObjectsStub(channel).Get, pb.GetRequest(**CONFIG_MAPS, name=name)
        return len(await asyncio.gather(*(get(request, **WAIT) for _ in range(int(number)))))


def tasks(channel):
    objects = ObjectsStub(channel)
    names = [create(objects, **WAIT)["metadata"]["name"] for _ in range(5)]
    print("create", len(names))
    deploy(objects, PodsStub(channel))
    kinds = objects.Kinds(pb.KindsRequest(), **WAIT).kinds
    print("kinds", *(each.resource for each in kinds if each.kind.kind == "Deployment"))
    sign_in()
    request, sizes = pb.ListRequest(**CONFIG_MAPS, label_selector="note", limit=2), []
    while not sizes or request.continue_token:
        page = objects.List(request, **WAIT)
        sizes.append(len(page.objects))
        request.continue_token = page.continue_token
    print("pages", *sizes)
    print("burst", asyncio.run(burst(names[0])))
    error, info = failure(objects.Get, pb.GetRequest(**CONFIG_MAPS, name="missing")), ErrorInfo()
    rpc_status.from_call(error).details[0].Unpack(info)
    print("details", info.reason, info.domain, info.metadata["name"])


def write(channel):
    while True:
        try:
            create(ObjectsStub(channel), timeout=30)
            print("wrote")
        except grpc.RpcError as error:
            print("failed", error.code().name)
        sys.stdout.flush()
        time.sleep(0.2)


with connect("admin") as admin:
    {"tasks": tasks, "write": write}[mode](admin)
