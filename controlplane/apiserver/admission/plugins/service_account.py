"""The ServiceAccount admission plugin.

It requires a pod's service account to exist, and mounts its token unless that is turned off.
Sources: the Kubernetes documents "Admission control in Kubernetes" and "Configure Service Accounts
for Pods". The error texts are those of kube-apiserver 1.37.
"""

import asyncio
from collections.abc import Iterator
from random import Random

from podling.controlplane.apiserver.admission.attributes import CREATE, UPDATE, Admission
from podling.controlplane.apiserver.admission.listers import Existing
from podling.kube.kinds import POD
from podling.kube.objects import errors, generated_names, meta
from podling.kube.objects.meta import MIRROR, Object

DEFAULT = "default"
TOKEN_FOLDER = "/var/run/secrets/kubernetes.io/serviceaccount"
VOLUME_PREFIX = "kube-api-access-"
TOKEN_SECONDS = 3607
"""The lifetime of an automounted token: an hour, plus seven seconds that identify it as such."""
ENFORCE_SECRETS = "kubernetes.io/enforce-mountable-secrets"
LOOKS, PAUSE = 40, 0.05
"""The number of lookups of a missing `default` service account, and the seconds between them."""
_TRUE = ("1", "t", "T", "true", "True", "TRUE")
"""The strings that Go parses as true."""
_CONTAINERS = {
    "initContainers": "init container",
    "containers": "container",
    "ephemeralContainers": "ephemeral container",
}


class ServiceAccount:
    """Gives each new pod a service account and a volume with that account's token."""

    applies_to = (POD,)
    operations = (CREATE, UPDATE)

    def __init__(self, accounts: Existing, rng: Random) -> None:
        self._accounts = accounts
        self._rng = rng

    async def mutate(self, admission: Admission) -> None:
        pod = _new_pod(admission)
        if pod is None:
            return
        if MIRROR in meta.annotations(pod):
            await self.validate(admission)  # Its refusal comes before that of validation.
            return
        spec = pod["spec"]
        name = spec["serviceAccountName"] = spec.get("serviceAccountName") or DEFAULT
        account = await self._require(admission, name)
        if mounts_token(spec, account):
            mount_token(spec, generated_names.generate(VOLUME_PREFIX, self._rng))
        if not spec.get("imagePullSecrets") and account.get("imagePullSecrets"):
            spec["imagePullSecrets"] = account["imagePullSecrets"]

    async def validate(self, admission: Admission) -> None:
        if admission.subresource == "ephemeralcontainers" and admission.obj is not None:
            spec = admission.obj["spec"]
            added = {"ephemeralContainers": spec.get("ephemeralContainers")}
            wrong = await self._unlisted_secret_error(
                admission, spec.get("serviceAccountName"), added
            )
        elif (pod := _new_pod(admission)) is None:
            return
        elif MIRROR in meta.annotations(pod):
            wrong = mirror_pod_error(pod["spec"])
        else:
            wrong = await self._unlisted_secret_error(
                admission, pod["spec"]["serviceAccountName"], pod["spec"]
            )
        if wrong:
            raise errors.Forbidden(kind=POD, name=admission.name, message=wrong)

    async def _unlisted_secret_error(
        self, admission: Admission, name: str | None, spec: Object
    ) -> str:
        """Return an error text if the service account does not allow the Secrets in `spec`, or
        "".
        """
        account = await self._require(admission, name or DEFAULT)
        enforced = meta.annotations(account).get(ENFORCE_SECRETS) in _TRUE
        return unlisted_secret_error(spec, account) if enforced else ""

    async def _require(self, admission: Admission, name: str) -> Object:
        """Return the service account, or raise errors.Forbidden.

        The `default` account is waited for briefly, because a new namespace may not have it yet.
        """
        namespace = admission.namespace
        for look in range(LOOKS if name == DEFAULT else 1):
            if look:
                await asyncio.sleep(PAUSE)
            account = await self._accounts.find(name, namespace)
            if account is not None:
                return account
        missing = f'serviceaccount "{name}" not found'
        raise errors.Forbidden(
            kind=POD,
            name=admission.name,
            message=f"error looking up service account {namespace}/{name}: {missing}",
        )


def mounts_token(spec: Object, account: Object) -> bool:
    """Return `automountServiceAccountToken` of the pod, else of the account, else True."""
    for configured in (spec, account):
        if configured.get("automountServiceAccountToken") is not None:
            return bool(configured["automountServiceAccountToken"])
    return True


def mount_token(spec: Object, volume_name: str) -> None:
    """Mount the token volume into each container that has no mount at `TOKEN_FOLDER`."""
    volumes = spec.get("volumes") or []
    existing = [each["name"] for each in volumes if each["name"].startswith(VOLUME_PREFIX)]
    name = existing[0] if existing else volume_name
    mount = {"name": name, "readOnly": True, "mountPath": TOKEN_FOLDER}
    mounted = False
    for container in _containers(spec):
        mounts = container.get("volumeMounts") or []
        if not any(each.get("mountPath") == TOKEN_FOLDER for each in mounts):
            container["volumeMounts"] = [*mounts, dict(mount)]
            mounted = True
    if mounted and not existing:
        spec["volumes"] = [*volumes, token_volume(name)]


def token_volume(name: str) -> Object:
    """Return the projected volume with the token, the CA certificate and the namespace."""
    token = {"path": "token", "expirationSeconds": TOKEN_SECONDS}
    authority = {"name": "kube-root-ca.crt", "items": [{"key": "ca.crt", "path": "ca.crt"}]}
    namespace = {
        "path": "namespace",
        "fieldRef": {"apiVersion": "v1", "fieldPath": "metadata.namespace"},
    }
    sources = [
        {"serviceAccountToken": token},
        {"configMap": authority},
        {"downwardAPI": {"items": [namespace]}},
    ]
    return {"name": name, "projected": {"defaultMode": 0o644, "sources": sources}}


def mirror_pod_error(spec: Object) -> str:
    """Return an error text if a mirror pod refers to a service account or Secret, or ""."""
    if spec.get("serviceAccountName"):
        return "a mirror pod may not reference service accounts"
    if next(_secrets(spec), None):
        return "a mirror pod may not reference secrets"
    for volume in spec.get("volumes") or ():
        for source in (volume.get("projected") or {}).get("sources") or ():
            if source.get("serviceAccountToken") is not None:
                return "a mirror pod may not use ServiceAccountToken volume projections"
    return ""


def unlisted_secret_error(spec: Object, account: Object) -> str:
    """Return an error text if the pod uses a Secret that its account does not list, or ""."""
    listed = {each.get("name") for each in account.get("secrets") or ()}
    pulled = {each.get("name") for each in account.get("imagePullSecrets") or ()}
    reason = f"is not allowed because service account {meta.name(account)} does not reference that"
    for place, name in _secrets(spec):
        if name not in listed:
            return f'{place}="{name}" {reason} secret'
    for index, each in enumerate(spec.get("imagePullSecrets") or ()):
        if each.get("name") not in pulled:
            return f'imagePullSecrets[{index}].name="{each.get("name")}" {reason} imagePullSecret'
    return ""


def _secrets(spec: Object) -> Iterator[tuple[str, str]]:
    """Yield the location and name of each Secret that the pod's volumes and environment use."""
    for volume in spec.get("volumes") or ():
        if secret := volume.get("secret"):
            yield "volume with secret.secretName", secret.get("secretName") or ""
    for field, called in _CONTAINERS.items():
        for container in spec.get(field) or ():
            for place, reference in _secret_references(container):
                text = f"{called} {container['name']} with {place} referencing secret.secretName"
                yield text, reference.get("name") or ""


def _secret_references(container: Object) -> Iterator[tuple[str, Object]]:
    for variable in container.get("env") or ():
        if reference := (variable.get("valueFrom") or {}).get("secretKeyRef"):
            yield f"envVar {variable['name']}", reference
    for source in container.get("envFrom") or ():
        if reference := source.get("secretRef"):
            yield "envFrom", reference


def _containers(spec: Object) -> Iterator[Object]:
    yield from spec.get("initContainers") or ()
    yield from spec.get("containers") or ()


def _new_pod(admission: Admission) -> Object | None:
    if admission.operation != CREATE or admission.subresource:
        return None
    return admission.obj
