"""Reads the variables by which a workload names its servers. It never reads a Secret."""

import re
from collections.abc import Iterator
from typing import Final, NamedTuple

import orjson

from podling.diagnosis.facts import Facts, Question
from podling.diagnosis.network import remedies
from podling.diagnosis.network.scene import Scene, containers
from podling.diagnosis.wording import kubectl
from podling.diagnosis.workloads import Workload
from podling.kube import kinds
from podling.kube.objects import annotation_values, meta
from podling.kube.objects.meta import Object

_HOST: Final = re.compile(
    r"(?:^|//|[@,=( ])(?P<host>[a-z0-9][a-z0-9.-]*)(?::(?P<port>\d{1,5}))?(?=$|[/,;?) ])",
    re.IGNORECASE,
)
_CALLED: Final = re.compile(r"://([a-z0-9.-]{1,253})|(?<![\w.-])([a-z][a-z0-9.-]{0,252}):\d")
_WITH_PORT: Final = re.compile(
    r"(?<![\w.-])([a-z][a-z0-9.-]{0,252})(?::| (?:-p |--port[= ])?)(\d{1,5})(?![\w.])"
)
_NAMES_A_HOST: Final = re.compile(
    r"(HOST(NAME)?|ADDR(ESS)?|SERVER|SERVICE|SVC|ENDPOINT|UR[LI]|BROKER|BACKEND|UPSTREAM)S?$",
    re.IGNORECASE,
)
_PLAIN: Final = re.compile(r"([a-z+:]+://)?[\w.-]+(:\d+)?(,[\w.-]+(:\d+)?)*(/[a-z_]{0,16}\d?)?")
"""A value with no room for a password or a token."""


class Mention(NamedTuple):
    """A host in the value of a variable, or in a command."""

    container: str
    variable: str
    """Empty for a command."""
    value: str
    host: str
    port: int
    """The port that follows it, or 0."""

    @property
    def place(self) -> str:
        return f"the variable {self.variable}" if self.variable else "the command"


def variables(facts: Facts, namespace: str, container: Object) -> dict[str, str]:
    """Return the variables whose values are in a container's spec or in a ConfigMap."""
    found: dict[str, str] = {}
    for source in container.get("envFrom") or ():
        data = _config_map(facts, namespace, source.get("configMapRef"))
        found |= {source.get("prefix", "") + key: value for key, value in data.items()}
    for each in container.get("env") or ():
        reference = (each.get("valueFrom") or {}).get("configMapKeyRef") or {}
        data = _config_map(facts, namespace, reference)
        found[each["name"]] = each.get("value") or data.get(reference.get("key", ""), "")
    return found


def _config_map(facts: Facts, namespace: str, reference: Object | None) -> dict[str, str]:
    if not reference or not (name := reference.get("name")):
        return {}
    path = f"{kinds.CONFIG_MAP.path(namespace)}/{name}"
    body = facts.ask(Question(path, f"the ConfigMap {namespace}/{name}"))
    return (body and orjson.loads(body).get("data")) or {}


def mentions(facts: Facts, pod: Object) -> Iterator[Mention]:
    """Yield what a pod's variables name as hosts. A bare word may just as well be a user's name."""
    for container in containers(pod):
        for name, value in variables(facts, meta.namespace(pod), container).items():
            for match in _HOST.finditer(value[:2000]):
                is_marked = match["port"] or match[0].startswith(("//", "@"))
                if is_marked or _NAMES_A_HOST.search(name):
                    host, port = match["host"].lower().rstrip("."), int(match["port"] or 0)
                    yield Mention(container["name"], name, value, host, port)


def hosts_in_commands(pod: Object) -> Iterator[str]:
    """Yield what a pod's commands and arguments name in a URL, or with a port."""
    for container in containers(pod):
        for match in _CALLED.finditer(_command(container)):
            yield match[1] or match[2]


def in_commands(pod: Object | None) -> Iterator[Mention]:
    """Yield what commands and arguments name in a URL, or with a port. It may be no address."""
    for container in containers(pod):
        name, text = container["name"], _command(container)
        for match in _WITH_PORT.finditer(text):
            yield Mention(name, "", text, match[1], int(match[2]))
        for match in _CALLED.finditer(text):
            if match[1] and not text.startswith(":", match.end()):
                yield Mention(name, "", text, match[1], 0)


def _command(container: Object) -> str:
    return " ".join((*(container.get("command") or ()), *(container.get("args") or ())))[:10_000]


def service_key(host: str, namespace: str) -> tuple[str, str]:
    """Return the namespace and name of the Service that a host would be; empty for other hosts."""
    short, is_inside, _ = f"{host}.".partition(".svc.")
    labels = short.rstrip(".").split(".")
    if len(labels) == 1:
        return namespace, labels[0]
    return (labels[-1], labels[-2]) if is_inside or len(labels) == 2 else ("", "")


def service_at(scene: Scene, host: str, namespace: str) -> Object | None:
    space, name = service_key(host, namespace)
    # The name of a StatefulSet's pod comes before that of its Service.
    of_pod = scene.services(namespace).get(space) if re.search(r"-\d+$", name) else None
    real = scene.services(space).get(name) or of_pod
    if "." not in host and real:
        return real
    return _aliased(scene, namespace, host) or real or _aliased(scene, space, name)


def _aliased(scene: Scene, namespace: str, name: str) -> Object | None:
    services = scene.services(namespace).values()
    return next((each for each in services if name in annotation_values.aliases(each)), None)


def is_current(workload: Workload, pod: Object) -> bool:
    """Whether a pod's settings are still those that its workload asks for."""
    wanted = {each["name"]: each for each in containers(workload.template)}
    return all(
        variable in (each.get("env") or ())
        for each in containers(pod)
        for variable in wanted.get(each["name"], {}).get("env") or ()
        if variable.get("value")
    )


def correction(workload: Workload, mention: Mention, old: str, new: str) -> str:
    """Return the remedy that replaces a part of a setting. It shows no possible secret."""
    is_plain = mention.variable and _PLAIN.fullmatch(mention.value)
    if not (is_plain and remedies.can_roll_out(workload)):
        where = f"{mention.place} of the container {mention.container}"
        return f"Change {old} to {new} in {where}, and apply the manifest again."
    pattern = rf"(^|//|,){re.escape(old)}\.?(?=$|[/,]|:\d)"
    value = re.sub(pattern, rf"\g<1>{new}", mention.value, flags=re.IGNORECASE)
    subject, setting = workload.subject, f"{mention.variable}={value}"
    chosen = ["-c", mention.container] if len(containers(workload.template)) > 1 else []
    command = kubectl(
        subject.namespace, "set", "env", remedies.reference(subject), *chosen, setting
    )
    return f"Correct the variable {mention.variable}: {remedies.rolled_out(workload, command)}"
