"""Lists the objects that an earlier version only stored, and that take effect after an upgrade."""

from collections.abc import Iterator
from dataclasses import replace
from http import HTTPStatus
from typing import Any, NamedTuple

from podling.cluster.clients.api_client import ApiProbe, ProbeError, ProbeSession
from podling.cluster.config import optional_parts
from podling.cluster.layout import Layout
from podling.cluster.state.cluster_file import Cluster

REQUEST_SECONDS = 10.0
NAMES_MAX = 10
ADMISSION = "/apis/admissionregistration.k8s.io/v1"
NETWORK_POLICIES = "/apis/networking.k8s.io/v1/networkpolicies"
POD_SECURITY = "pod-security.kubernetes.io/"


class Feature(NamedTuple):
    noun: str
    path: str
    plugin: str = ""
    """The admission plugin that enforces it; empty for aggregation."""


FEATURES = (
    Feature(
        "mutating webhooks",
        f"{ADMISSION}/mutatingwebhookconfigurations",
        "MutatingAdmissionWebhook",
    ),
    Feature(
        "validating webhooks",
        f"{ADMISSION}/validatingwebhookconfigurations",
        "ValidatingAdmissionWebhook",
    ),
    Feature(
        "mutating policy bindings",
        f"{ADMISSION}/mutatingadmissionpolicybindings",
        "MutatingAdmissionPolicy",
    ),
    Feature(
        "validating policy bindings",
        f"{ADMISSION}/validatingadmissionpolicybindings",
        "ValidatingAdmissionPolicy",
    ),
    Feature("Pod Security labels of the namespaces", "/api/v1/namespaces", "PodSecurity"),
    Feature("APIServices", "/apis/apiregistration.k8s.io/v1/apiservices"),
)


def is_told(cluster: Cluster) -> bool:
    """Whether the cluster's administrator has been told of everything that begins to act."""
    return cluster.enforces_admission and cluster.enforces_network_policies


def told(cluster: Cluster) -> Cluster:
    return replace(cluster, enforces_admission=True, enforces_network_policies=True)


def describe(layout: Layout, cluster: Cluster) -> list[str]:
    """Return a heading and a line for each feature, or nothing. Raises ProbeError."""
    if is_told(cluster):
        return []
    with ApiProbe.of(layout).session(REQUEST_SECONDS) as session:
        lines = [] if cluster.enforces_admission else list(_admission(session, cluster))
        lines += () if cluster.enforces_network_policies else _network_policies(session, cluster)
    heading = "these objects had no effect in earlier versions of Podling, and do in this one:"
    return [heading, *lines] if lines else []


def _admission(session: ProbeSession, cluster: Cluster) -> Iterator[str]:
    for noun, path, plugin in FEATURES:
        is_off = plugin in cluster.disable_admission_plugins.split(",")
        if is_off if plugin else not cluster.aggregation:
            continue
        try:
            items = session.get_json(cluster.api_address, cluster.api_port, path)["items"]
        except ProbeError as error:
            if error.status == HTTPStatus.NOT_FOUND:  # The running version lacks that kind.
                continue
            raise
        if names := [each["metadata"]["name"] for each in items if _acts(each, plugin)]:
            flag = f"--disable-admission-plugins={plugin}" if plugin else "--aggregation=false"
            yield _line(noun, names, flag)


def _network_policies(session: ProbeSession, cluster: Cluster) -> Iterator[str]:
    disabled = optional_parts.parse(cluster.disable)
    if optional_parts.NETWORK_POLICY in disabled:
        return
    items = session.get_json(cluster.api_address, cluster.api_port, NETWORK_POLICIES)["items"]
    if names := ["{namespace}/{name}".format_map(each["metadata"]) for each in items]:
        parts = (*sorted(disabled), optional_parts.NETWORK_POLICY)
        yield _line("NetworkPolicies", names, " ".join(f"--disable={part}" for part in parts))


def _line(noun: str, names: list[str], flag: str) -> str:
    more = f" and {len(names) - NAMES_MAX} more" if len(names) > NAMES_MAX else ""
    return f"  {noun} {', '.join(names[:NAMES_MAX])}{more}; turn off with: podling up {flag}"


def _acts(obj: Any, plugin: str) -> bool:
    if plugin == "PodSecurity":
        return any(key.startswith(POD_SECURITY) for key in obj["metadata"].get("labels") or ())
    return bool(plugin or (obj.get("spec") or {}).get("service"))
