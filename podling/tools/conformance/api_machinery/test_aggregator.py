"""The aggregation layer: the API server proxies an API group to an extension API server."""

import base64
import json
import socket
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler
from typing import ClassVar
from urllib.parse import urlsplit

import pytest

from podling.tools.conformance.admission_server import https_server
from podling.tools.conformance.certificates import authority
from podling.tools.conformance.client import Client, Json, eventually
from podling.tools.conformance.workloads import condition

SERVICES = "/apis/apiregistration.k8s.io/v1/apiservices"
VERBS = ["create", "delete", "get", "list"]
FLUNDER = {
    "name": "flunders",
    "singularName": "flunder",
    "namespaced": True,
    "kind": "Flunder",
    "verbs": VERBS,
}


class Flunders(BaseHTTPRequestHandler):
    """An extension API server for one kind, for users that the cluster's API server
    authenticated.
    """

    protocol_version = "HTTP/1.1"
    stored: ClassVar[dict[str, Json]] = {}

    def answer(self, code: int, body: Json) -> None:
        if not self.headers["x-remote-user"]:
            code, body = (
                401,
                {"kind": "Status", "apiVersion": "v1", "status": "Failure", "code": 401},
            )
        content = json.dumps(body).encode()
        self.send_response(code)
        self.send_header("content-type", "application/json")
        self.send_header("content-length", str(len(content)))
        self.end_headers()
        self.wfile.write(content)

    def do_GET(self) -> None:
        _, apis, *rest = urlsplit(self.path).path.split("/")
        if apis != "apis" or len(rest) < 2:
            self.send_error(404)
        elif len(rest) == 2:
            found: Json = {
                "kind": "APIResourceList",
                "apiVersion": "v1",
                "groupVersion": "/".join(rest),
            }
            self.answer(200, {**found, "resources": [FLUNDER]})
        else:
            found = {
                "kind": "FlunderList",
                "apiVersion": "/".join(rest[:2]),
                "metadata": {"resourceVersion": "1"},
            }
            self.answer(200, {**found, "items": list(self.stored.values())})

    def do_POST(self) -> None:
        made = json.loads(self.rfile.read(int(self.headers["content-length"])))
        self.stored[made["metadata"]["name"]] = made
        self.answer(201, made)

    def do_DELETE(self) -> None:
        self.rfile.read(int(self.headers["content-length"] or 0))
        self.answer(200, self.stored.pop(urlsplit(self.path).path.rsplit("/", 1)[1]))

    def log_message(self, *_: object) -> None:
        pass


@pytest.fixture
def extension(kube: Client, namespace: str) -> Iterator[str]:
    """Run the extension API server as the Service `api` of the namespace, and yield its CA
    bundle.
    """
    to = urlsplit(kube.server)
    with socket.create_connection((to.hostname, to.port or 443)) as connection:
        address = connection.getsockname()[0]  # where the cluster finds this process
    certificate, key = authority(f"api.{namespace}.svc")
    with https_server(address, Flunders, certificate + key) as port:
        endpoints = {
            "metadata": {"name": "api", "labels": {"kubernetes.io/service-name": "api"}},
            "addressType": "IPv4",
            "endpoints": [{"addresses": [address]}],
            "ports": [{"port": port}],
        }
        kube.create(
            f"/api/v1/namespaces/{namespace}/services",
            {"metadata": {"name": "api"}, "spec": {"ports": [{"port": 443}]}},
        )
        kube.create(f"/apis/discovery.k8s.io/v1/namespaces/{namespace}/endpointslices", endpoints)
        yield base64.b64encode(certificate).decode()


@pytest.mark.upstream(
    "[sig-api-machinery] Aggregator Should be able to support the 1.17 Sample API Server using the current Aggregator [LinuxOnly] [Conformance]",
    needs="W",
)
def test_extension_server(kube: Client, namespace: str, extension: str) -> None:
    group = f"{namespace}.example.com"
    path = f"{SERVICES}/v1alpha1.{group}"
    spec = {
        "group": group,
        "version": "v1alpha1",
        "service": {"name": "api", "namespace": namespace},
        "caBundle": extension,
        "groupPriorityMinimum": 2000,
        "versionPriority": 200,
    }
    kube.create(SERVICES, {"metadata": {"name": f"v1alpha1.{group}"}, "spec": spec})
    try:
        eventually(
            lambda: condition(kube.get(f"{path}/status"), "Available")["status"] == "True",
            "available",
        )
        assert condition(kube.get(f"{path}/status"), "Available")["message"] == "all checks passed"

        flunders = f"/apis/{group}/v1alpha1/namespaces/{namespace}/flunders"
        body = {"apiVersion": f"{group}/v1alpha1", "kind": "Flunder", "metadata": {"name": "a"}}
        made = eventually(lambda: kube.create(flunders, body), "requests arrive")
        assert made == body
        assert kube.get(flunders)["items"] == [body]
        eventually(
            lambda: group in [found["name"] for found in kube.get("/apis")["groups"]],
            "the group is discovered",
        )
        assert [found["name"] for found in kube.get(f"/apis/{group}/v1alpha1")["resources"]] == [
            "flunders"
        ]
        kube.delete(f"{flunders}/a")
        assert kube.get(flunders)["items"] == []

        assert (
            kube.patch(path, {"spec": {"versionPriority": 400}})["spec"]["versionPriority"] == 400
        )
        assert path.rsplit("/", 1)[1] in kube.names(SERVICES)
    finally:
        kube.delete(path)
    eventually(lambda: not kube.exists(f"/apis/{group}/v1alpha1"), "the group is no longer served")
