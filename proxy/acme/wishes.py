"""Decides which certificates the Ingresses ask for, and which of them they may have. Pure."""

from collections.abc import Collection, Iterator, Sequence
from operator import attrgetter
from typing import NamedTuple

from podling.kube.objects import meta
from podling.proxy.ingress import merging, names
from podling.proxy.ingress.reading import Ingress

HOSTS_MAX = 20
"""Each host of a certificate is looked up, called and validated."""


class Problem(NamedTuple):
    """Why there is no new certificate, in sentences of one line each."""

    cause: str
    remedy: str


class Wish(NamedTuple):
    """One certificate, with the key of the Secret that is to hold it."""

    secret: str
    hosts: tuple[str, ...]

    @property
    def namespace(self) -> str:
        return meta.split_key(self.secret)[0]


def of(ingresses: Sequence[Ingress], classes: Collection[str]) -> dict[str, list[Wish | Problem]]:
    """Return what each Ingress that asks for certificates gets. `classes` are those served."""
    owners = merging.owners(one for one in ingresses if one.class_name in classes)
    granted: dict[str, Wish] = {}
    found: dict[str, list[Wish | Problem]] = {}
    for ingress in sorted((one for one in ingresses if one.wants_acme), key=attrgetter("age")):
        if ingress.class_name in classes and ingress.options.canary is None:
            found[ingress.key] = list(_of_one(ingress, owners, granted))
        else:
            cause = "Podling gets certificates only for Ingresses that it serves, and not canaries."
            remedy = f"Ask for them in a main Ingress of the class {names.CLASS}."
            found[ingress.key] = [Problem(cause, remedy)]
    return found


def _of_one(
    ingress: Ingress, owners: dict[str, Ingress], granted: dict[str, Wish]
) -> Iterator[Wish | Problem]:
    if ingress.tls_without_secret or not ingress.tls:
        cause = "The Ingress asks for a certificate, but names no Secret to hold it."
        yield Problem(cause, "Give each entry of spec.tls its hosts and a secretName.")
    by_secret: dict[str, set[str]] = {}
    for host, secret in ingress.tls:
        by_secret.setdefault(secret, set()).add(host)
    for secret, hosts in by_secret.items():
        wish = Wish(secret, tuple(sorted(hosts)))
        if problem := _objection(wish, owners):
            yield problem
        elif hosts <= set(granted.setdefault(secret, wish).hosts):
            yield granted[secret]
        else:
            cause = f"An older Ingress uses the Secret {secret}, but not for {min(hosts)}."
            yield Problem(cause, "Choose another secretName.")


def _objection(wish: Wish, owners: dict[str, Ingress]) -> Problem | None:
    if len(wish.hosts) > HOSTS_MAX:
        cause = f"The Secret {wish.secret} is for more than {HOSTS_MAX} hosts."
        return Problem(cause, "Divide them among several Secrets.")
    for host in wish.hosts:
        top = host.rpartition(".")[2]
        if "*" in host or "." not in host or top == "localhost" or top.isdecimal():
            cause = f'ACME gives no certificate for "{host}", which is no single, public name.'
            return Problem(cause, "Name each host in full, or bring your own certificate.")
        if owners[host].namespace != wish.namespace:
            cause = f"{host} belongs to the older Ingress {owners[host].key}."
            return Problem(cause, "Choose another host, or ask for the certificate there.")
    return None
