"""What becomes of kind's configuration file."""

import re

import pytest
import yaml

from podling.admin.kind import configuration
from podling.admin.kind.plan import ROLE
from podling.cluster.errors import LauncherError

LABELS = """
kind: InitConfiguration
nodeRegistration: {kubeletExtraArgs: {node-labels: "ingress-ready=true"}}
"""


def read(**fields):
    head = {"kind": "Cluster", "apiVersion": configuration.API_VERSION}
    return configuration.read(yaml.safe_dump(head | fields).encode())


def test_only_a_control_plane_with_other_nodes_is_tainted():
    assert configuration.read(None).nodes[0].taints == []
    plan = read(nodes=[{}, {"role": "worker"}, {"role": "worker"}], kubeadmConfigPatches=[LABELS])
    assert plan.settings["node_names"] == "kind-control-plane,kind-worker,kind-worker2"
    assert [[taint["key"] for taint in node.taints] for node in plan.nodes] == [[ROLE], [], []]
    assert [node.labels.get("ingress-ready") for node in plan.nodes] == ["true", None, None]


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
    patch = {"group": "kubeadm.k8s.io", "kind": "ClusterConfiguration", "patch": step}
    assert read(kubeadmConfigPatchesJSON6902=[patch]).settings["tls_san"] == "a.test"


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
        ({"networking": {"podSubnet": "10.0.0.0/16"}}, "networking.podSubnet"),
        ({"nodes": [{"extraMounts": [{"hostPath": "/a", "containerPath": "/b"}]}]}, "another path"),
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
