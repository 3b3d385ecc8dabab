"""What becomes of kind's configuration file."""

import re
from pathlib import Path

import pytest
import yaml

from podling.cluster.errors import LauncherError
from podling.tools.kind import advice, configuration, specs
from podling.tools.kind.plan import ROLE

LABELS = """
kind: InitConfiguration
nodeRegistration: {kubeletExtraArgs: {node-labels: "ingress-ready=true"}}
"""


def read(**fields):
    head = {"kind": "Cluster", "apiVersion": configuration.API_VERSION}
    return configuration.read(yaml.safe_dump(head | fields).encode())


def flags(arguments, more=""):
    patch = f"kind: ClusterConfiguration\napiServer: {{extraArgs: {{{arguments}}}, {more}}}"
    return {"kubeadmConfigPatches": [patch]}


def test_only_a_control_plane_with_other_nodes_is_tainted():
    assert configuration.read(None).nodes[0].taints == []
    plan = read(nodes=[{}, {"role": "worker"}, {"role": "worker"}], kubeadmConfigPatches=[LABELS])
    assert plan.settings["node_names"] == "kind-control-plane,kind-worker,kind-worker2"
    assert [[taint["key"] for taint in node.taints] for node in plan.nodes] == [[ROLE], [], []]
    assert [node.labels.get("ingress-ready") for node in plan.nodes] == ["true", None, None]


def test_one_worker_is_enough_for_the_control_plane_to_keep_its_taint():
    control_plane, _ = read(nodes=[{}, {"role": "worker"}]).nodes
    assert control_plane.taints == [{"key": ROLE, "effect": "NoSchedule"}]


@pytest.mark.parametrize(
    "arguments",
    [
        "{v: '3', enable-admission-plugins: AlwaysPullImages}",
        "[{name: enable-admission-plugins, value: AlwaysPullImages}]",
    ],
)
def test_extra_arguments_are_a_map_or_a_list(arguments):
    patch = f"kind: ClusterConfiguration\napiServer: {{certSANs: [a.test], extraArgs: {arguments}}}"
    settings = read(kubeadmConfigPatches=[patch]).settings
    assert settings["enable_admission_plugins"] == "AlwaysPullImages"
    assert settings["tls_san"] == "a.test"


def test_a_json_patch_adds_to_a_list():
    step = "- {op: add, path: /apiServer/certSANs/-, value: a.test}"
    patch = {
        "group": "kubeadm.k8s.io",
        "version": "v1beta4",
        "kind": "ClusterConfiguration",
        "patch": step,
    }
    assert read(kubeadmConfigPatchesJSON6902=[patch]).settings["tls_san"] == "a.test"
    older = patch | {"version": "v1beta3"}
    assert "tls_san" not in read(kubeadmConfigPatchesJSON6902=[older]).settings


def test_gates_must_fit_the_version_that_runs():
    gates = {"ImageVolume": True}
    plan = read(featureGates=gates, nodes=[{"image": "kindest/node:v1.33.1"}])
    assert plan.settings["feature_gates"] == "ImageVolume=true"
    with pytest.raises(LauncherError, match=r"ImageVolume=true: .* from Kubernetes 1\.31"):
        read(featureGates=gates, nodes=[{"image": "kindest/node:v1.27.3"}])


def test_mirrors_come_from_containerd_patches():
    patch = '[plugins."io.containerd.grpc.v1.cri".registry.mirrors."a.test"]\nendpoint=["http://b"]'
    assert read(containerdConfigPatches=[patch]).settings["registry_mirror"] == "a.test=http://b"


def test_the_tag_of_the_image_selects_the_version():
    newest = f"1.{configuration.NEWEST}.1"
    plan = read(nodes=[{"image": f"kindest/node:v{newest}@sha256:ab"}])
    assert plan.settings["kubernetes_version"] == newest
    old = configuration.read(None, image="kindest/node:v1.25.3")
    assert old.settings["kubernetes_version"] == f"1.{configuration.OLDEST}"
    assert "v1.25.3" in old.warnings[0]


@pytest.mark.parametrize(
    ("fields", "words"),
    [
        ({"networking": {"disableDefaultCNI": True}}, "networking.disableDefaultCNI: true"),
        ({"networking": {"podSubnet": "fd00::/48"}}, "networking.podSubnet"),
        (
            {"nodes": [{"extraMounts": [{"hostPath": "/a", "containerPath": "/etc/cni"}]}]},
            "/etc/cni",
        ),
        ({"nodes": [{"extraMounts": [{"hostPath": "/a,b", "containerPath": "/c"}]}]}, "a comma"),
        ({"runtimeConfig": {"batch/v1": False}}, "batch/v1=false"),
        ({"featureGates": {"EphemeralContainers": False}}, "EphemeralContainers=false"),
        (flags("authorization-mode: AlwaysAllow"), "extraArgs.authorization-mode"),
        (flags("audit-policy-file: /a"), "add that file to the extraMounts"),
        (flags("service-node-port-range: 9-1"), "extraArgs.service-node-port-range: '9-1'"),
        ({"containerdConfigPatches": ["a.runtimes.kata.runtime_type = 'b'"]}, "runtimes.kata"),
        ({"containerdConfigPatches": ["a = " + "[" * 2000]}, "nested more than"),
        ({"containerdConfigPatches": ["a." * 2000 + "a = 1"]}, "nested more than"),
        ({"containerdConfigPatches": ["a." * 400 + "a = 1"]}, "nested more than"),
        ({"kubeadmConfigPatches": ["[" * 2000]}, "nest"),
        ({"nodes": [{"image": "kindest/node:v1.99.0"}]}, "the newest version"),
        ({"nodes": [{"role": "worker"}]}, "control-plane nodes"),
        ({"nodes": [{"labels": {"a b": "c"}}]}, "a b=c"),
        ({"nodes": [{"lables": {}}]}, "unknown field nodes[0].lables"),
        ({"featureGates": {"Invented": True}}, "the feature gate Invented=true"),
        ({"nodes": "three"}, "nodes must be a list"),
        ({"name": "a" * 39}, "more than 52 characters"),
        ({"kubeadmConfigPatches": ["kind: KubeletConfiguration\nx: 1"]}, "KubeletConfiguration.x"),
    ],
)
def test_the_rest_is_refused_by_name(fields, words):
    with pytest.raises(LauncherError, match=re.escape(words)):
        read(**fields)


def test_strings_stay_as_typed():
    head = f"kind: Cluster\napiVersion: {configuration.API_VERSION}\nname: 007\n"
    nodes = "nodes: [{}, {role: worker, labels: {gpu: yes, row: 010, on: 1.10, empty: }}]"
    worker = configuration.read(f"# A comment\n---\n{head}{nodes}\n---\na: b".encode()).nodes[1]
    assert worker.name == "007-worker"
    assert worker.labels == {"gpu": "yes", "row": "010", "on": "1.10", "empty": ""}


@pytest.mark.parametrize(("minor", "beta"), [(22, 2), (23, 3), (35, 3), (36, 4)])
def test_only_the_patches_for_the_images_version_of_kubeadm_apply(minor, beta):
    patches = "\n---\n".join(
        f"apiVersion: kubeadm.k8s.io/v1beta{n}\nkind: ClusterConfiguration\n"
        f"apiServer: {{certSANs: [v{n}]}}"
        for n in (2, 3, 4)
    )
    plan = read(kubeadmConfigPatches=[patches], nodes=[{"image": f"node:v1.{minor}.0"}])
    assert plan.settings["tls_san"] == f"v{beta}"
    assert sum("is skipped" in each for each in plan.warnings) == 2


def test_a_worker_does_not_configure_the_cluster():
    plan = read(nodes=[{}, {"role": "worker", **flags("api-audiences: a")}])
    assert "api_audiences" not in plan.settings
    assert plan.warnings == ["as in kind, kind-worker does not read its ClusterConfiguration"]


def test_a_nodes_flag_replaces_the_reservation_of_all_nodes():
    shared = "kind: KubeletConfiguration\nsystemReserved: {cpu: 1}"
    own = "kind: JoinConfiguration\nnodeRegistration: {kubeletExtraArgs: {system-reserved: cpu=2}}"
    nodes = [{}, {"role": "worker", "kubeadmConfigPatches": [own]}]
    settings = read(kubeadmConfigPatches=[shared], nodes=nodes).settings
    assert settings["system_reserved"] == "kind-control-plane:cpu=1,kind-worker:cpu=2"


def test_a_file_is_found_through_the_volume_and_the_mount(tmp_path):
    (tmp_path / "users.csv").write_text("secret,ann,1\n")
    given = flags(
        "token-auth-file: /pod/users.csv, oidc-issuer-url: 'https://a.test', oidc-client-id: 01",
        "extraVolumes: [{mountPath: /pod, hostPath: /node}]",
    )
    mount = {"containerPath": "/node/", "hostPath": str(tmp_path)}
    spec = specs.of(read(nodes=[{"extraMounts": [mount]}], **given), print)
    assert (spec.static_tokens, spec.oidc.client_id) == ("secret,ann,1\n", "01")


def test_what_podling_does_anyway_needs_no_warning():
    given = flags("enable-aggregator-routing: 'true'")
    assert not read(runtimeConfig={"api/alpha": False, "batch/v1": True}, **given).warnings


@pytest.mark.parametrize(
    ("fields", "words"),
    [
        (flags("max-requests-inflight: '9'"), "max-requests-inflight"),
        (flags("audit-log-path: /a"), "kind export logs"),
        (flags("runtime-config: resource.k8s.io/v1beta1"), "fail with 404"),
        ({"featureGates": {"EphemeralContainers": True}}, "always on"),
        ({"featureGates": {"EventedPLEG": True}}, "featureGates.EventedPLEG"),
        ({"kubeadmConfigPatches": ["kind: KubeProxyConfiguration\nmetricsBindAddress: a"]}, "port"),
        ({"nodes": [{"extraMounts": [{"hostPath": "a", "containerPath": "/etc/ssl/a"}]}]}, "trust"),
    ],
)
def test_what_has_no_effect_is_said(fields, words):
    (warning,) = read(**fields).warnings
    assert words in warning


def test_a_subnet_that_would_hide_the_internet_is_not_used():
    said = []
    assert not specs.of(read(networking={"podSubnet": "11.0.0.0/16"}), said.append).pod_subnet
    assert "other addresses: 11.0.0.0/16 must be within" in said[0]


def test_advice_names_kinds_flags_and_the_right_cluster():
    given = "use another --dir, or: podling backup FILE; see `podling logs a`"
    assert advice.reworded(given, Path("/k/b")) == (
        "use another --name, or: podling --dir /k/b backup FILE; see `podling --dir /k/b logs a`"
    )


def patched(kind, text):
    return read(nodes=[{}, {"role": "worker"}], kubeadmConfigPatches=[f"kind: {kind}\n{text}"])


def test_the_api_is_never_published_at_all_addresses():
    plan = read(networking={"apiServerAddress": "0.0.0.0", "apiServerPort": -1})
    assert [(each.address, each.port) for each in plan.ports] == [("127.0.0.1", 0)]
    assert "instead of 0.0.0.0" in plan.warnings[0]
    plan = read(networking={"apiServerAddress": "192.0.2.1", "kubeProxyMode": "ipvs"})
    assert (plan.ports[0].address, plan.settings["tls_san"]) == ("192.0.2.1", "192.0.2.1")
    assert plan.tuning == ["networking.kubeProxyMode"]


@pytest.mark.parametrize(
    ("fields", "named"),
    [
        ({"networking": {"ipFamily": "dual"}}, "ipFamily: dual"),
        ({"networking": {"kubeProxyMode": "none"}}, "kubeProxyMode: none"),
        ({"networking": {"dnsSearch": ["a"]}}, "dnsSearch"),
        ({"nodes": [{"extraPortMappings": [{"protocol": "sctp"}]}]}, "protocol SCTP"),
        ({"nodes": [{"image": "kindest/node:latest"}]}, "it needs a tag"),
        ({"containerdConfigPatchesJSON6902": ["a"]}, "write them as"),
    ],
)
def test_what_no_node_here_can_do_is_refused_by_its_name(fields, named):
    with pytest.raises(LauncherError, match=named):
        read(**fields)


def test_the_kubelets_settings_are_taken_from_its_file_or_its_flags():
    plan = patched("KubeletConfiguration", "maxPods: 1001\nallowedUnsafeSysctls: [a.b, c.d]")
    assert (plan.settings["max_pods"], plan.settings["allowed_unsafe_sysctls"]) == (1000, "a.b,c.d")
    assert "at most 1000 pods" in plan.warnings[0]
    arguments = (
        "{max-pods: '1', allowed-unsafe-sysctls: a.b, register-with-taints: 'a=b:NoExecute'}"
    )
    plan = patched("JoinConfiguration", f"nodeRegistration: {{kubeletExtraArgs: {arguments}}}")
    assert (plan.settings["max_pods"], plan.settings["allowed_unsafe_sysctls"]) == (1, "a.b")
    assert plan.nodes[1].taints == [{"key": "a", "value": "b", "effect": "NoExecute"}]
    assert patched("InitConfiguration", "nodeRegistration: {taints: []}").first.taints == []
    with pytest.raises(LauncherError, match="maxPods must be at least 1"):
        patched("KubeletConfiguration", "maxPods: 0")


def test_each_argument_of_the_control_plane_becomes_its_setting():
    arguments = {
        "disable-admission-plugins": "PodSecurity",
        "service-account-issuer": "https://a.example",
        "service-account-jwks-uri": "https://a.example/keys",
        "api-audiences": "a,b",
        "service-account-max-token-expiration": "2h",
        "service-node-port-range": "80-90",
    }
    patch = {
        "apiServer": {"extraArgs": arguments | {"anonymous-auth": "false"}},
        "controllerManager": {"extraArgs": {"controllers": "*, -deployment"}},
        "networking": {"dnsDomain": "example.test"},
    }
    spec = specs.of(patched("ClusterConfiguration", yaml.safe_dump(patch)), print)
    assert {name: getattr(spec, name.replace("-", "_")) for name in arguments} == arguments
    assert (spec.controllers, spec.cluster_domain) == ("*,-deployment", "example.test")
    assert spec.anonymous_auth is False


def test_each_file_of_the_api_server_becomes_its_setting():
    names = (
        *("admission-control-config-file", "audit-policy-file", "audit-webhook-config-file"),
        *("audit-log-path", "encryption-provider-config", "oidc-ca-file", "token-auth-file"),
    )
    mounts = [{"hostPath": "/machine", "containerPath": "/node"}]
    arguments = ", ".join(f"{name}: /node/{name}" for name in names)
    plan = read(nodes=[{"extraMounts": mounts}], **flags(arguments))
    for name in names:
        assert str(plan.settings[name.replace("-", "_")]) == f"/machine/{name}"


@pytest.mark.parametrize(
    ("kind", "text"),
    [
        ("ClusterConfiguration", "apiServer: {extraArgs: {event-ttl: 2h}}"),
        ("ClusterConfiguration", "scheduler: {extraArgs: {leader-elect: 'false'}}"),
        ("ClusterConfiguration", "controllerManager: {extraArgs: {node-monitor-period: 2s}}"),
        ("ClusterConfiguration", "imageRepository: mirror.example"),
        ("InitConfiguration", "nodeRegistration: {kubeletExtraArgs: {fail-swap-on: 'false'}}"),
        ("JoinConfiguration", "discovery: {timeout: 1m}"),
        ("KubeletConfiguration", "serializeImagePulls: false"),
        ("KubeProxyConfiguration", "conntrack: {maxPerCore: 0}"),
    ],
)
def test_what_only_tunes_a_component_is_accepted_with_one_warning(kind, text):
    (warning,) = patched(kind, text).warnings
    assert warning.startswith("these settings only tune") and f"  {kind}." in warning


def test_a_mount_that_kind_would_use_itself_is_made_with_a_warning():
    plan = read(nodes=[{"extraMounts": [{"hostPath": "/mine", "containerPath": "/etc/ssl"}]}])
    assert plan.settings["extra_mount"] == "kind-control-plane:/etc/ssl=/mine"
    assert "is not used as in kind" in plan.warnings[0]
    with pytest.raises(LauncherError, match="needs a hostPath and a containerPath"):
        read(nodes=[{"extraMounts": [{"containerPath": "/data"}]}])
