"""The pods, Services and rules that the tests of NetworkPolicy share."""

from tests import abilities
from tests.e2e.echo_pods import echo_pod, service
from tests.proxy.policy.objects import named

PORT, HOST_PORT = 18090, 18091
YES, NO = "yes yes", "no no"
SYSTEM = {"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "kube-system"}}}
DNS = {
    "to": [SYSTEM | {"podSelector": {"matchLabels": {"k8s-app": "kube-dns"}}}],
    "ports": [{"port": 53, "protocol": "UDP"}],
}
PLAIN = {"apiVersion": "node.k8s.io/v1", "kind": "RuntimeClass", "metadata": {"name": "plain"}}
OBJECTS = [
    PLAIN | {"handler": "sandboxed" if abilities.PRIVATE_MOUNTS else "process"},
    echo_pod("a", "node-1", PORT),
    # It must outlast a test that kills its node, however long the restart takes.
    echo_pod("b", "node-2", PORT, HOST_PORT, tolerations=[{"operator": "Exists"}]),
    echo_pod("shared", "node-1", PORT, runtimeClassName="plain"),
    service("b", PORT, type="NodePort"),
    service("all", PORT, selector={"app": "echo"}),
]


def peers(*names):
    return [{"podSelector": named(name)} for name in names]
