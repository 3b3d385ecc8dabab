"""The clusters of `kind`: their names, kubeconfigs, logs and ports."""

import socket

import pytest

from podling.cluster.clients.admin_client import AdminClient
from podling.cluster.config import published_ports
from podling.cluster.errors import LauncherError
from podling.cluster.identity import user_kubeconfig
from podling.kube import kinds
from podling.kube.objects import meta, volumes
from podling.tools.kind import clusters, configuration, specs
from podling.tools.kind.plan import ROLE
from tests.podling.cluster.served import node

HEAD = f"kind: Cluster\napiVersion: {configuration.API_VERSION}\n"


@pytest.fixture(autouse=True)
def kind_home(tmp_path, monkeypatch):
    """The directory of `served` is then the cluster `c`."""
    monkeypatch.setenv(clusters.HOME_VARIABLE, str(tmp_path))


def read(text):
    return configuration.read(f"{HEAD}{text}".encode(), "c")


def test_a_name_is_never_a_path_nor_used_twice(served):
    assert (clusters.names(), clusters.existing("c")) == (["c"], served.layout)
    assert (clusters.node_names("c"), clusters.node_names("home")) == (["node-1"], [])
    with pytest.raises(LauncherError, match='unknown cluster "home"'):
        clusters.existing("home")
    for name in ("", "..", "a/b"):
        with pytest.raises(LauncherError, match="not a valid cluster name"):
            clusters.delete(name, None, print)
    with pytest.raises(LauncherError, match="already exist"):
        clusters.create(read(""), 0, print, retain=False)
    assert served.layout.cluster_file.exists()


def test_advice_is_aimed_at_the_cluster_whose_turn_it_is(tmp_path):
    said = []
    aimed = f"run podling --dir {tmp_path / 'c'} up"
    with clusters.turn("c", said.append) as say:
        say("run podling up")
    with pytest.raises(LauncherError, match=aimed), clusters.turn("c", print):
        raise LauncherError("run podling up")
    assert said == [aimed] and not list(tmp_path.iterdir())


def test_the_kubeconfig_leads_to_the_published_api_or_inside_to_a_replica(served):
    def server(*, internal):
        (entry,) = clusters.kubeconfig("c", internal=internal)["clusters"]
        return entry["cluster"]["server"]

    assert server(internal=False) == served.cluster.api_url
    served.change(publish="127.0.0.1:8080=node-1:30080,127.0.0.2:7443=api")
    assert server(internal=False) == "https://127.0.0.2:7443"
    assert server(internal=True) == served.cluster.replicas[0].api_url


def test_a_deleted_cluster_takes_its_context_along_and_leaves_the_others(served, home):
    path = home / ".kube/config"
    path.parent.mkdir()
    path.write_text("contexts: [{name: other, context: {}}, {name: kind-c, context: {}}]")
    user_kubeconfig.switch_to(clusters.kubeconfig("c", internal=False), path)
    config = user_kubeconfig.load(path)
    assert config["current-context"] == "kind-c" and "client-key-data" in config["users"][0]["user"]
    own = {"cluster": "kind-c", "user": "kind-c", "namespace": "default"}
    assert [each["context"] for each in config["contexts"]] == [{}, own]
    clusters.delete("c", None, print)
    config = user_kubeconfig.load(path)
    assert [each["name"] for each in config["contexts"]] == ["other"] and not config["clusters"]
    assert not served.layout.root.exists()


def test_exported_logs_have_kinds_names_and_nothing_that_a_pod_has_linked(served, tmp_path):
    layout = served.layout
    layout.log("node-1").write_text("kubelet")
    pods = layout.data("node-1") / "log/pods"
    pods.mkdir(parents=True)
    (pods / "0.log").write_text("pod")
    (pods / "1.log").symlink_to(layout.key("ca"))
    clusters.export_logs(layout, tmp_path / "out")
    files = (each for each in (tmp_path / "out").rglob("*") if each.is_file())
    assert {str(each.relative_to(tmp_path / "out")): each.read_text() for each in files} == {
        "podling/node-1.log": "kubelet",
        "node-1/kubelet.log": "kubelet",
        "node-1/pods/0.log": "pod",
    }


def test_a_started_cluster_gets_the_roles_and_the_default_class_of_kind(served):
    plan = read("nodes: [{}, {role: worker, labels: {tier: web}}]")
    for each in plan.nodes:
        served.api.add(kinds.NODE, node(each.name))
    clusters._furnish(AdminClient.of(served.layout), plan)
    first, worker = served.api.list(kinds.NODE)
    assert ROLE in meta.labels(first) and [each["key"] for each in first["spec"]["taints"]] == [
        ROLE
    ]
    assert meta.labels(worker) == {"tier": "web"} and not worker["spec"].get("taints")
    local = served.api.get(kinds.STORAGE_CLASS, "podling-local")
    standard = served.api.get(kinds.STORAGE_CLASS, "standard")
    marks = [meta.annotations(each)[volumes.DEFAULT_MARKS[0]] for each in (local, standard)]
    assert marks == ["false", "true"]
    assert standard["volumeBindingMode"] == "WaitForFirstConsumer"


def test_any_port_becomes_a_free_one_and_a_taken_port_is_refused():
    mappings = "[{containerPort: 53, hostPort: -1, protocol: udp}, {containerPort: 6443}]"
    spec = specs.of(read(f"nodes: [{{extraPortMappings: {mappings}}}]"), print)
    dns, api = published_ports.parse(spec.publish)
    assert (dns.node, dns.node_port, dns.protocol) == ("c-control-plane", 53, "UDP")
    assert (api.node, api.address, spec.tls_san) == ("", "127.0.0.1", "127.0.0.1")
    assert dns.port > 1024 and api.port > 1024 and spec.kind_add_ons
    with socket.create_server(("127.0.0.1", 0)) as other:
        port = other.getsockname()[1]
        with pytest.raises(LauncherError, match=f"cannot listen at 127.0.0.1:{port}"):
            specs.of(read(f"networking: {{apiServerPort: {port}}}"), print)
