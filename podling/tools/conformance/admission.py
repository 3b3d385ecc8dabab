"""Helpers that register admission webhooks for one namespace and wait until they are in effect.

def judge(request):
    return denial("not today")

with registered(kube, VALIDATING, namespace, judge, webhook("pods", "CREATE")) as path:
    assert "not today" in refusal(kube, pods, body)
"""

import base64
import contextlib
import json
import uuid
from collections.abc import Callable, Iterator

from podling.tools.conformance.admission_server import serving
from podling.tools.conformance.client import Client, Json, StatusError, eventually

API = "/apis/admissionregistration.k8s.io/v1"
VALIDATING = f"{API}/validatingwebhookconfigurations"
MUTATING = f"{API}/mutatingwebhookconfigurations"

ALLOWED: Json = {"allowed": True}


def denial(message: str) -> Json:
    return {"allowed": False, "status": {"message": message}}


def mutation(*operations: Json) -> Json:
    """Return an admission response that allows the request and applies a JSON patch."""
    patch = base64.b64encode(json.dumps(operations).encode()).decode()
    return {"allowed": True, "patchType": "JSONPatch", "patch": patch}


def refusal(kube: Client, collection: str, body: Json) -> str:
    """Create `body` as a dry run. Return the server's error message, or "" if it is accepted."""
    try:
        kube.create(collection, body, dryRun="All")
    except StatusError as error:
        return error.message
    return ""


def webhook(resource: str, *operations: str, group: str = "", **fields: object) -> Json:
    """Return a webhook for v1 of a resource, as in `webhook("pods", "CREATE",
    timeoutSeconds=1)`.
    """
    rule = {
        "apiGroups": [group],
        "apiVersions": ["v1"],
        "resources": [resource],
        "operations": list(operations),
    }
    return {
        "name": f"{uuid.uuid4().hex[:8]}.example.com",
        "rules": [rule],
        "sideEffects": "None",
        "admissionReviewVersions": ["v1"],
        **fields,
    }


def configuration(namespace: str, client_config: Json, *webhooks: Json) -> Json:
    """Return a webhook configuration whose webhooks are only called for `namespace`."""
    selector = {"matchLabels": {"kubernetes.io/metadata.name": namespace}}
    return {
        "metadata": {"generateName": "conformance-", "labels": {"of": namespace}},
        "webhooks": [
            {"clientConfig": client_config, "namespaceSelector": selector, **one}
            for one in webhooks
        ],
    }


@contextlib.contextmanager
def registered(
    kube: Client, collection: str, namespace: str, answer: Callable[[Json], Json], *webhooks: Json
) -> Iterator[str]:
    """Register webhooks that `answer` responds to, and yield the API path of their
    configuration.
    """
    probe = {"metadata": {"name": "probe", "labels": {"probe": uuid.uuid4().hex}}}
    probed = webhook(
        "configmaps", "CREATE", objectSelector={"matchLabels": probe["metadata"]["labels"]}
    )

    def reply(request: Json) -> Json:
        return denial("in force") if request.get("name") == "probe" else answer(request)

    with serving(reply) as client_config:
        made = kube.create(collection, configuration(namespace, client_config, *webhooks, probed))
        path = f"{collection}/{made['metadata']['name']}"
        try:
            eventually(
                lambda: refusal(kube, f"/api/v1/namespaces/{namespace}/configmaps", probe),
                f"{path} in force",
            )
            yield path
        finally:
            kube.delete(path)
