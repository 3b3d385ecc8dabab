"""Publishes the ConfigMap `kube-public/cluster-info`, for clients that have only a bootstrap token.

It holds the cluster's address and CA, and anyone may read it. A client with a token can verify the
CA, because the content is signed with each token's secret (RFC 7515, with a detached payload).

Source: the Kubernetes document "Authenticating with Bootstrap Tokens", section "ConfigMap Signing".
"""

import base64
import hashlib
import hmac
import json
from collections.abc import Iterable

from podling.controlplane.controllers.context import ControllerContext
from podling.controlplane.controllers.controller import KeyController
from podling.controlplane.controllers.deletion import delete_if_present
from podling.kube import kinds
from podling.kube.control.reconciler import DONE, RequeueAfter, Result
from podling.kube.objects import meta, timestamps
from podling.kube.objects.errors import AlreadyExists
from podling.kube.objects.meta import Object

NAMESPACE, NAME = "kube-public", "cluster-info"
SYSTEM = "kube-system"
SECRET_TYPE = "bootstrap.kubernetes.io/token"
KUBECONFIG = "kubeconfig"
SIGNATURE_PREFIX = "jws-kubeconfig-"


def kubeconfig(server: str, ca: str) -> str:
    """Return a kubeconfig without a user, written as JSON, which is valid YAML."""
    cluster = {
        "server": server,
        "certificate-authority-data": base64.b64encode(ca.encode()).decode(),
    }
    whole = {"apiVersion": "v1", "kind": "Config", "clusters": [{"name": "", "cluster": cluster}]}
    return json.dumps(whole)


def signed(content: str, tokens: Iterable[Object], now: float) -> dict[str, str]:
    """Return the ConfigMap's data: `content`, and its signature by each valid signing token."""
    data = {KUBECONFIG: content}
    for secret in tokens:
        token = _decoded(secret)
        if token.get("usage-bootstrap-signing") == "true" and now < end_of(secret):
            name, key = token.get("token-id", ""), token.get("token-secret", "")
            if name and key:
                data[SIGNATURE_PREFIX + name] = signature(content, name, key)
    return data


def signature(content: str, token_id: str, token_secret: str) -> str:
    """Return the detached JWS of `content`. Clients recompute it and compare byte for byte."""
    header = _encoded(f'{{"alg":"HS256","kid":"{token_id}"}}'.encode())
    text = f"{header}.{_encoded(content.encode())}".encode()
    digest = hmac.new(token_secret.encode(), text, hashlib.sha256).digest()
    return f"{header}..{_encoded(digest)}"


def end_of(secret: Object) -> float:
    """Return the time at which a bootstrap token expires. An unreadable time counts as expired."""
    expiration = _decoded(secret).get("expiration")
    if not expiration:
        return float("inf")
    try:
        return timestamps.parse_time(expiration)
    except ValueError:
        return 0.0


class ClusterInfoController(KeyController):
    """Maintains the `cluster-info` ConfigMap, and deletes expired bootstrap tokens."""

    name = "cluster-info"

    def __init__(self, context: ControllerContext, server: str, ca: str) -> None:
        """`server` is the API server's URL, and `ca` is its root CA certificate in PEM."""
        super().__init__(context, clock=context.time.real)
        self._client = context.client
        self._clock = context.time.real
        self._content = kubeconfig(server, ca)
        self._config_maps = context.informers.informer(kinds.CONFIG_MAP)
        self._tokens = context.informers.informer(
            kinds.SECRET, field_selector=f"type={SECRET_TYPE}"
        )
        self._key = meta.join_key(NAMESPACE, NAME)

    async def _subscribe(self) -> None:
        await self._subscriptions.add(self._config_maps, self._changed)
        await self._subscriptions.add(self._tokens, lambda _: self._reconciler.enqueue(self._key))
        self._reconciler.enqueue(self._key)

    def clock_jumped(self) -> None:
        self._reconciler.expedite()

    def _changed(self, key: str) -> None:
        if key == self._key:
            self._reconciler.enqueue(self._key)

    async def _reconcile(self, key: str) -> Result:
        await self._tokens.wait_synced()  # The manager does not wait for Secrets.
        now = self._clock()
        tokens = [each for each in self._tokens.objects() if meta.namespace(each) == SYSTEM]
        for secret in tokens:
            if end_of(secret) <= now:
                await delete_if_present(self._client, kinds.SECRET, secret)
        await self._publish(self._key, signed(self._content, tokens, now))
        ends = [end for secret in tokens if now < (end := end_of(secret)) < float("inf")]
        return RequeueAfter(min(ends) - now) if ends else DONE

    async def _publish(self, key: str, data: dict[str, str]) -> None:
        found = self._config_maps.get(key)
        if found is None:
            namespace, name = meta.split_key(key)
            metadata = {"name": name, "namespace": namespace}
            try:
                await self._client.create(kinds.CONFIG_MAP, {"metadata": metadata, "data": data})
            except AlreadyExists:
                return  # its news is on the way
        elif found.get("data") != data:
            await self._client.update(kinds.CONFIG_MAP, {**found, "data": data})


def _decoded(secret: Object) -> dict[str, str]:
    data = secret.get("data") or {}
    return {key: base64.b64decode(value).decode(errors="replace") for key, value in data.items()}


def _encoded(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()
