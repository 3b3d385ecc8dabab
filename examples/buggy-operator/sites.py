"""What both variants of the operator share: the API calls, and the loop that reconciles Sites.

A Site gets a Secret with a password in its own namespace, and a route in the namespace `gateway`.
An owner reference cannot cross namespaces, so a finalizer removes the route.
"""

import base64
import contextlib
import functools
import json
import os
import secrets
import ssl
import time
from pathlib import Path
from urllib.error import HTTPError
from urllib.request import HTTPSHandler, ProxyHandler, Request, build_opener

import yaml

API_VERSION = "example.podling.dev/v1"
FINALIZER = "example.podling.dev/route"
ROUTES = "/api/v1/namespaces/gateway/configmaps"
RETRY_SECONDS = 0.1


@functools.cache
def connection():
    """Return the URL, token and opener for $KUBECONFIG, which has one cluster and one token."""
    config = yaml.safe_load(Path(os.environ["KUBECONFIG"]).read_text())
    cluster = config["clusters"][0]["cluster"]
    authority = base64.b64decode(cluster["certificate-authority-data"]).decode()
    https = HTTPSHandler(context=ssl.create_default_context(cadata=authority))
    opener = build_opener(ProxyHandler({}), https)
    if not (token := config["users"][0]["user"].get("token")):
        raise SystemExit("this operator needs a token: run it as the ServiceAccount site-operator")
    return cluster["server"], token, opener


def call(method, path, body=None):
    """Yield the objects in the response: one, or the events of a watch. Raises OSError."""
    server, token, opener = connection()
    headers = {
        "Authorization": f"Bearer {token}",
        "Content-Type": "application/merge-patch+json" if method == "PATCH" else "application/json",
        "User-Agent": "site-operator",
    }
    data = body and json.dumps(body).encode()
    with opener.open(Request(server + path, data, headers, method=method)) as response:
        yield from map(json.loads, response)


def request(method, path, body=None):
    (answer,) = call(method, path, body)
    return answer


@contextlib.contextmanager
def tolerating(status):
    try:
        yield
    except HTTPError as error:
        if error.status != status:
            raise


class Site:
    """One Site, as it is now, and the writes that the operator makes for it."""

    def __init__(self, namespace, name):
        self.namespace, self.name = namespace, name
        self._path = f"/apis/{API_VERSION}/namespaces/{namespace}/sites/{name}"
        obj = request("GET", self._path)
        self.metadata, self.spec, self.status = obj["metadata"], obj["spec"], obj.get("status", {})
        self.is_deleted = "deletionTimestamp" in self.metadata
        self.has_finalizer = FINALIZER in self.metadata.get("finalizers", ())

    def create_route(self):
        route = {"metadata": {"name": f"{self.namespace}.{self.name}"}, "data": self.spec}
        with tolerating(409):
            request("POST", ROUTES, route)

    def delete_route(self):
        with tolerating(404):
            request("DELETE", f"{ROUTES}/{self.namespace}.{self.name}")

    def create_secret(self, **naming):
        """Return the name of the new Secret."""
        owner = {"apiVersion": API_VERSION, "kind": "Site", "name": self.name}
        secret = {
            "metadata": {**naming, "ownerReferences": [{**owner, "uid": self.metadata["uid"]}]},
            "stringData": {"password": secrets.token_urlsafe()},
        }
        created = request("POST", f"/api/v1/namespaces/{self.namespace}/secrets", secret)
        return created["metadata"]["name"]

    def set_finalizer(self, *, present):
        others = [each for each in self.metadata.get("finalizers", ()) if each != FINALIZER]
        finalizers = [*others, FINALIZER] if present else others
        request("PATCH", self._path, {"metadata": {"finalizers": finalizers}})

    def set_status(self, **status):
        request("PATCH", f"{self._path}/status", {"status": status})


def run(reconcile):
    """Call `reconcile` with each Site whenever it changes. After an error, begin again."""
    while True:
        try:
            for event in call("GET", f"/apis/{API_VERSION}/sites?watch=true"):
                metadata = event["object"]["metadata"]
                with tolerating(404):
                    reconcile(Site(metadata["namespace"], metadata["name"]))
        except Exception as error:  # noqa: BLE001 - an operator outlives every failed request
            print(f"beginning again after {error!r}", flush=True)
            time.sleep(RETRY_SECONDS)
