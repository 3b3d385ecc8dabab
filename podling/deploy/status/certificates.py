"""Describes a project's domains and their certificates."""

from collections.abc import Iterator

from cryptography.x509 import Name, NameOID

from podling.deploy import domains, stored_certificates
from podling.deploy.live import Live
from podling.deploy.status import findings
from podling.deploy.status.report import Domain
from podling.diagnosis.network import scene
from podling.kube import kinds
from podling.kube.objects import acme, meta, timestamps
from podling.kube.objects.meta import Object
from podling.launcher.checks import expiring_certificates


def of(live: Live, now: float) -> Iterator[Domain]:
    secrets = {meta.name(each): each for each in live.all(kinds.SECRET)}
    for name, ingress in sorted(domains.among(live.own(kinds.INGRESS).values()).items()):
        service = next((each.name for each in scene.backends(ingress)), "")
        if not (entries := ingress["spec"].get("tls")):
            yield Domain(name, service, note="its certificate is left to the proxy in front")
            continue
        secret = secrets.get(entries[0].get("secretName", ""), {})
        problem = meta.annotations(ingress).get(acme.PROBLEM, "").partition("\n")[0]
        problem = findings.without_other_ingresses(problem, live.project).removesuffix(".")
        if (leaf := expiring_certificates.leaf(secret)) is None:
            yield Domain(name, service, note=problem or _absence(ingress, secret), is_problem=True)
            continue
        expires = timestamps.format_time(leaf.not_valid_after_utc.timestamp())
        note = "; ".join(filter(None, (_flaw(secret, name, now), problem)))
        yield Domain(name, service, _issuer(leaf.issuer), expires, note, bool(note))


def _absence(ingress: Object, secret: Object) -> str:
    if secret:
        return "its Secret has no readable certificate"
    if meta.annotations(ingress).get(acme.WANTED) == "true":
        return "ACME has given it no certificate yet"
    return "the Secret of its certificate does not exist"


def _flaw(secret: Object, name: str, now: float) -> str:
    expiring = expiring_certificates.expiring(secret, now)
    if expiring and expiring.expired:
        return "its certificate has expired"
    if not stored_certificates.valid_until(secret, name, now):
        return "its certificate is not valid for this name now, or does not fit its key"
    return "its certificate expires soon" if expiring else ""


def _issuer(name: Name) -> str:
    wanted = NameOID.ORGANIZATION_NAME, NameOID.COMMON_NAME
    parts = [str(each.value) for oid in wanted for each in name.get_attributes_for_oid(oid)]
    return " ".join(parts) or name.rfc4514_string()
