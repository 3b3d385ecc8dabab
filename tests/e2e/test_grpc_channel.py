"""`grpc_channel` reaches real clusters with each kind of credentials, and outlives their faults."""

import json
import socket
from functools import partial
from itertools import count

import grpc
import pytest
import yaml

from podling.connect import ChannelError, grpc_channel
from podling.controlplane.clusterpb import cluster_pb2 as pb
from podling.controlplane.clusterpb.cluster_pb2_grpc import ClusterStub, ObjectsStub
from tests import abilities, manifests
from tests.e2e.inner_pytest import inner_pytest
from tests.e2e.shell import Shell
from tests.kube.client.kubeconfigs import plugin
from tests.waiting import eventually

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(600)]

CONFIG_MAP = pb.Kind(api_version="v1", kind="ConfigMap")
REVIEW = pb.Kind(api_version="authentication.k8s.io/v1", kind="SelfSubjectReview")
WHO = pb.CreateRequest(kind=REVIEW, object=b"{}")
PATIENTLY = {"timeout": 90, "wait_for_ready": True}
NUMBERS = count()
IN_POD = """
from podling.connect import grpc_channel
from podling.controlplane.clusterpb import cluster_pb2 as pb, cluster_pb2_grpc as rpc

kind = pb.Kind(api_version="authentication.k8s.io/v1", kind="SelfSubjectReview")
with grpc_channel() as channel:
    request = pb.CreateRequest(kind=kind, object=b"{}")
    print(rpc.ObjectsStub(channel).Create(request, timeout=90, wait_for_ready=True).object)
"""


def user_of(channel):
    review = ObjectsStub(channel).Create(WHO, **PATIENTLY)
    return json.loads(review.object)["status"]["userInfo"]["username"]


def user_in(source):
    with grpc_channel(source) as channel:
        return user_of(channel)


def changed(kubeconfig, path, user=None, **cluster):
    content = yaml.safe_load(kubeconfig.read_text())
    content["clusters"][0]["cluster"] |= cluster
    content["users"][0]["user"] = user or content["users"][0]["user"]
    path.write_text(json.dumps(content))
    return path


def token_in(kubeconfig):
    return yaml.safe_load(kubeconfig.read_text())["users"][0]["user"]["token"]


def failure(source):
    with grpc_channel(source) as channel, pytest.raises(grpc.RpcError) as caught:
        ObjectsStub(channel).Create(WHO, timeout=90)
    return caught.value


@pytest.mark.ci
async def test_the_fixtures_give_both_kinds_of_channel_in_spite_of_a_proxy(
    podling_namespace, monkeypatch
):
    for name in ("no_proxy", "NO_PROXY"):
        monkeypatch.delenv(name, raising=False)
    with socket.socket() as refusing:
        refusing.bind(("127.0.0.1", 0))
        monkeypatch.setenv("grpc_proxy", f"http://127.0.0.1:{refusing.getsockname()[1]}")
        assert user_of(podling_namespace.grpc_channel()) == "kubernetes-admin"
        stub = ClusterStub(podling_namespace.cluster.grpc_channel(aio=True))
        assert (await stub.Status(pb.StatusRequest(), **PATIENTLY)).leader == "replica-1"


@pytest.mark.ci
def test_a_write_that_fails_as_unavailable_is_not_repeated(podling_namespace):
    name = podling_namespace.name
    request = pb.CreateRequest(kind=CONFIG_MAP, namespace=name, object=b'{"metadata":{"name":"a"}}')
    with podling_namespace.cluster.faults.fail(503, namespace=name, name="a") as rule:
        with pytest.raises(grpc.RpcError, match="UNAVAILABLE"):
            ObjectsStub(podling_namespace.grpc_channel()).Create(request, **PATIENTLY)
        assert rule.fired == 1


@pytest.mark.release
def test_a_list_may_be_larger_than_grpc_allows_by_default(podling_namespace):
    for name in "abcde":
        body = {"metadata": {"name": name}, "data": {"a": "x" * 1_000_000}}
        podling_namespace.apply({"apiVersion": "v1", "kind": "ConfigMap", **body})
    request = pb.ListRequest(kind=CONFIG_MAP, namespace=podling_namespace.name)
    assert ObjectsStub(podling_namespace.grpc_channel()).List(request).ByteSize() > 5_000_000
    small = podling_namespace.grpc_channel(options={"grpc.max_receive_message_length": 1000})
    with pytest.raises(grpc.RpcError, match="RESOURCE_EXHAUSTED"):
        ObjectsStub(small).List(request)


@pytest.mark.ci
def test_a_kubeconfig_signs_in_by_certificate_token_or_plugin(podling_namespace, tmp_path):
    account = f"system:serviceaccount:{podling_namespace.name}:default"
    limited = podling_namespace.kubeconfig_for("default")
    assert user_in(podling_namespace.kubeconfig) == "kubernetes-admin"
    assert user_in(limited) == account

    def issue(token):
        status = {"token": token, "expirationTimestamp": "2000-01-01T00:00:00Z"}
        (tmp_path / "answer").write_text(json.dumps({"status": status}))

    issue(token_in(limited))
    by_plugin = changed(limited, tmp_path / "config", plugin(f"cat {tmp_path}/answer"))
    with grpc_channel(by_plugin) as channel:
        assert user_of(channel) == account
        issue(token_in(podling_namespace.kubeconfig_for("default", namespace="default")))
        assert user_of(channel) == "system:serviceaccount:default:default"


@pytest.mark.ci
def test_a_wrong_token_or_name_is_reported_by_the_calls(podling_cluster, tmp_path):
    def variant(*user, **cluster):
        return changed(podling_cluster.kubeconfig, tmp_path / "config", *user, **cluster)

    assert failure(variant({"token": "wrong"})).code() == grpc.StatusCode.UNAUTHENTICATED
    assert "Hostname Verification" in failure(variant(**{"tls-server-name": "other"})).details()
    assert user_in(variant(**{"tls-server-name": "replica-1"})) == "kubernetes-admin"


@pytest.mark.ci
@pytest.mark.also_as_root
@abilities.needs(abilities.PRIVATE_MOUNTS)  # The token is at a fixed path.
def test_a_pod_calls_as_its_service_account(podling_namespace):
    command = ["python", "-c", IN_POD]
    podling_namespace.apply(manifests.pod(image="python", command=command, restartPolicy="Never"))
    ended = ("Succeeded", "Failed")
    podling_namespace.wait_for("pod/p", lambda pod: pod["status"]["phase"] in ended, timeout=120)
    account = f"system:serviceaccount:{podling_namespace.name}:default"
    assert account in podling_namespace.logs("pod/p")


@pytest.mark.ci
def test_an_in_memory_cluster_says_that_it_has_no_grpc(podling_api):
    with pytest.raises(ChannelError, match=r"serves no gRPC.*podling_cluster"):
        podling_api.grpc_channel()
    for source in (podling_api.directory, podling_api.kubeconfig):
        with pytest.raises(ChannelError, match="serves no gRPC"):
            grpc_channel(source)


CLOSING = """
import grpc, pytest
from podling.controlplane.clusterpb import cluster_pb2 as pb, cluster_pb2_grpc as rpc

pytestmark = pytest.mark.podling(nodes=0)
stubs = []

@pytest.fixture(scope="session")
def lasting(podling_clusters):
    return rpc.ClusterStub(podling_clusters.shared(nodes=0).grpc_channel())

@pytest.mark.asyncio
async def test_open(podling_namespace, lasting):
    stubs.extend(rpc.ClusterStub(podling_namespace.grpc_channel(aio=aio)) for aio in (False, True))

def test_closed(lasting):
    assert lasting.Status(pb.StatusRequest(), wait_for_ready=True).leader
    for stub in stubs:
        with pytest.raises((ValueError, grpc.aio.UsageError), match="closed"):
            stub.Status(pb.StatusRequest())
"""


@pytest.mark.release
def test_only_the_channels_of_a_test_are_closed_after_it(tmp_path):
    with inner_pytest(tmp_path, CLOSING) as (inner, _):
        printed, _ = inner.communicate()
    assert "2 passed" in printed, printed


def answering(channel):
    """Return the replicas that answer a series of calls and writes, or the first error's code."""
    try:
        calls = [
            ClusterStub(channel).Status.future(pb.StatusRequest(), timeout=90) for _ in range(8)
        ]
        names = {each.result().replica for each in calls}
        for _ in range(4):
            body = json.dumps({"metadata": {"name": f"c{next(NUMBERS)}"}}).encode()
            request = pb.CreateRequest(kind=CONFIG_MAP, namespace="default", object=body)
            ObjectsStub(channel).Create(request, timeout=90)
    except grpc.RpcError as error:
        return error.code()
    return names


def wait_for(expected, *channels):
    for channel in channels:
        ask = partial(answering, channel)
        eventually(lambda ask=ask: ask() == expected, 120, lambda ask=ask: f"{expected}: {ask()}")


@pytest.mark.ci_root(only=["cut"])
@pytest.mark.podling(fresh=True, nodes=0)
@pytest.mark.parametrize("fault", ["kill", "pause", "cut"])
def test_channels_leave_a_broken_leader_and_return_to_it(podling_cluster, tmp_path, fault):
    cluster = podling_cluster
    replicas = {each.name: each for each in cluster.launcher.load().replicas}
    by_directory = cluster.grpc_channel()
    leader = ClusterStub(by_directory).Status(pb.StatusRequest(), **PATIENTLY).leader
    grant = "--clusterrole=edit", "--serviceaccount=default:default"
    cluster.kubectl("create", "rolebinding", "client", *grant)
    files = (
        changed(each, tmp_path / each.name, server=replicas[leader].api_url)
        for each in (cluster.kubeconfig, cluster.kubeconfig_for("default"))
    )
    with grpc_channel(next(files)) as by_certificate, grpc_channel(next(files)) as by_token:
        channels = by_directory, by_certificate, by_token
        wait_for(set(replicas), *channels)
        getattr(cluster.chaos, fault)(leader)
        wait_for(set(replicas) - {leader}, *channels)
        if fault == "pause":
            cluster.chaos.resume(leader)
        elif fault == "cut":
            cluster.chaos.heal()
        else:
            cluster.up()
        wait_for(set(replicas), *channels)


@pytest.mark.release
def test_without_a_quorum_calls_fail_and_a_channel_made_then_works_later(podling: Shell):
    podling("up", "--nodes=0")
    everyone = {"replica-1", "replica-2", "replica-3"}
    with grpc_channel(podling.root) as before:
        podling("chaos", "kill", "replica-1")
        podling("chaos", "pause", "replica-2")
        wait_for(grpc.StatusCode.UNAVAILABLE, before)
        with grpc_channel(podling.root / "kubeconfig") as during:
            wait_for(grpc.StatusCode.UNAVAILABLE, during)
            podling("chaos", "resume", "replica-2")
            podling("down")
            with grpc_channel(podling.root / "kubeconfig") as while_down:
                assert answering(while_down) == grpc.StatusCode.UNAVAILABLE
                podling("up")
                wait_for(everyone, before)
                assert user_of(during) == user_of(while_down) == "kubernetes-admin"
