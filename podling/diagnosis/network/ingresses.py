"""Finds the Ingresses that lead nowhere, lack their certificate, or are served by nobody."""

from collections.abc import Iterator, Sequence
from typing import Final

from podling.diagnosis.findings import Finding, Subject
from podling.diagnosis.missing_classes import class_of, has_address
from podling.diagnosis.network import remedies, similar
from podling.diagnosis.network.scene import Backend, Scene, backends, protocol
from podling.diagnosis.wording import kubectl
from podling.kube import kinds
from podling.kube.objects import acme, meta
from podling.kube.objects.meta import Object

ISSUING: Final = 600.0
"""Seconds in which cert-manager or Podling may still be getting a certificate."""
_BUILT_IN: Final = "podling.io/ingress"
_DEFAULT: Final = "ingressclass.kubernetes.io/is-default-class"
_ACTION: Final = "use-annotation"
"""For AWS's controller, a backend with this port is no Service."""


def find(scene: Scene) -> Iterator[Finding]:
    classes = scene.facts.in_namespace(kinds.INGRESS_CLASS, "")
    for ingress in filter(scene.is_settled, scene.facts.all(kinds.INGRESS)):
        subject = Subject.of("Ingress", ingress)
        if not class_of(ingress) and not has_address(ingress):
            yield from _without_class(subject, list(classes.values()))
        places: dict[tuple[str, int | str], list[Backend]] = {}
        for each in backends(ingress):
            key = each.name, each.port if each.name in scene.services(subject.namespace) else 0
            if each.port != _ACTION:
                places.setdefault(key, []).append(each)
        for (name, _), same in places.items():
            service = scene.services(subject.namespace).get(name)
            found = _port(subject, service, same) if service else _service(scene, subject, same)
            if found:
                yield Finding(found[0], subject, *found[1:], is_outage=len(places) == 1)
        is_ordered = meta.annotations(ingress).get(acme.WANTED) == "true"
        yield from (_ordered if is_ordered else _certificates)(scene, subject, ingress)


def _without_class(subject: Subject, classes: Sequence[Object]) -> Iterator[Finding]:
    # Another controller may serve it without publishing an address.
    are_built_in = all((each.get("spec") or {}).get("controller") == _BUILT_IN for each in classes)
    if (
        classes
        and are_built_in
        and all(meta.annotations(e).get(_DEFAULT) != "true" for e in classes)
    ):
        name = meta.name(classes[0])
        summary = f"{subject} is not served, because it has no class, and none is the default."
        remedy = (
            f"Set its class to {name}: {remedies.patch(subject, {'/spec/ingressClassName': name})}"
        )
        yield Finding("ingress-class", subject, summary, remedy, is_outage=True)


def _service(scene: Scene, subject: Subject, same: Sequence[Backend]) -> tuple[str, str, str]:
    name, services = same[0].name, scene.services(subject.namespace)
    summary = f'{subject} leads to the Service "{name}", which does not exist'
    others = [meta.namespace(e) for e in scene.facts.all(kinds.SERVICE) if meta.name(e) == name]
    if meant := similar.slip(name, services) or similar.relative(name, services):
        summary += f'. Did you mean "{meant}"?'
        command = remedies.patch(subject, {f"{each.pointer}/name": meant for each in same})
        remedy = f"Point it at {meant}: {command}"
    elif others:
        summary += f" in its namespace. There is one in {remedies.listed(others[:3])}."
        remedy = f"An Ingress reaches only its own namespace, so create it in {others[0]}."
    else:
        summary += "."
        show = kubectl(subject.namespace, "get", "services")
        remedy = f"Create that Service, or name one of those that exist: {show}"
    return "ingress-service", summary, remedy


def _port(
    subject: Subject, service: Object, same: Sequence[Backend]
) -> tuple[str, str, str] | None:
    wanted, ports = same[0].port, service["spec"].get("ports") or ()
    if service["spec"].get("type") == "ExternalName" or any(map(same[0].is_for, ports)):
        return None
    ports = [each for each in ports if protocol(each) == "TCP"]
    has = f"only {remedies.listed(each['port'] for each in ports)}" if ports else "no TCP port"
    summary = f"{subject} leads to port {wanted} of the Service {same[0].name}, which has {has}."
    likely = [each for each in ports if each.get("targetPort") == wanted] or ports
    if len(likely) != 1:
        return "ingress-port", summary, f"Name a TCP port of that Service: {remedies.edit(subject)}"
    number = likely[0]["port"]
    command = remedies.patch(subject, {f"{each.pointer}/port": {"number": number} for each in same})
    return "ingress-port", summary, f"Lead it to port {number}: {command}"


def _ordered(scene: Scene, subject: Subject, ingress: Object) -> Iterator[Finding]:
    """Judge an Ingress that asks for certificates by ACME, by what the controller has written."""
    settings = scene.facts.names(kinds.CONFIG_MAP, acme.NAMESPACE)
    secrets = scene.facts.names(kinds.SECRET, subject.namespace)
    if settings is None or secrets is None:
        return
    entries = (ingress.get("spec") or {}).get("tls") or ()
    is_missing = not entries or any(each.get("secretName") not in secrets for each in entries)
    lines = meta.annotations(ingress).get(acme.PROBLEM, "").splitlines()
    if acme.SETTINGS not in settings:
        turn_on = "Turn it on, which accepts the terms of Let's Encrypt, with your own address"
        lines = ["ACME is off.", f"{turn_on}: podling up --acme-email ADDRESS"]
    elif len(lines) < 2 and is_missing and scene.facts.age(ingress) >= ISSUING:
        lines = ["None has come so far.", "Look for errors of ACME in the logs of the replicas."]
    if len(lines) >= 2:
        cause = "acme-certificate" if is_missing else "acme-renewal"
        lack = "has no certificate" if is_missing else "cannot renew its certificate"
        yield Finding(cause, subject, f"{subject} {lack}. {lines[0]}", lines[1], (*lines[2::2],))


def _certificates(scene: Scene, subject: Subject, ingress: Object) -> Iterator[Finding]:
    entries = enumerate((ingress.get("spec") or {}).get("tls") or ())
    wanted = {each["secretName"]: index for index, each in entries if each.get("secretName")}
    is_issued = any("cert-manager.io/" in k or "tls-acme" in k for k in meta.annotations(ingress))
    is_young = scene.facts.age(ingress) < ISSUING
    if not wanted or (is_issued and is_young):
        return
    if (names := scene.facts.names(kinds.SECRET, subject.namespace)) is None:
        return
    for name in sorted(wanted.keys() - names):
        # While it issues a certificate, cert-manager keeps the key under a generated name.
        if is_young and any(each[:-5] == f"{name}-" for each in names):
            continue
        summary = f'{subject} has no certificate, because its Secret "{name}" does not exist.'
        if is_issued:
            show = kubectl(subject.namespace, "events", "--types=Warning")
            remedy = f"Check that cert-manager runs, and see why it has not issued one: {show}"
        elif meant := similar.slip(name, names):
            summary += f' Did you mean "{meant}"?'
            command = remedies.patch(subject, {f"/spec/tls/{wanted[name]}/secretName": meant})
            remedy = f"Use that one: {command}"
        else:
            files = "--cert=tls.crt", "--key=tls.key"
            command = kubectl(subject.namespace, "create", "secret", "tls", name, *files)
            remedy = f"Create it from your files tls.crt and tls.key: {command}"
        yield Finding("ingress-certificate", subject, summary, remedy)
