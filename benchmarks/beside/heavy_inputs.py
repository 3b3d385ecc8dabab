"""Inputs that are easy to give by accident, and costly for a server that is careless.

Each function stores or asks for one, and returns the paths of the objects to delete afterwards.
"""

from collections.abc import Awaitable, Callable

from beside import objects
from beside.client import MERGE, PROTOBUF, send_all
from beside.objects import CONFIG_MAPS, DEFAULT
from beside.servers import Server
from podling.kube.objects.meta import Object

POLICIES = "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicies"
BINDINGS = "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicybindings"
DEFINITIONS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
STATEFUL_SETS = "/apis/apps/v1/namespaces/default/statefulsets"
DEPLOYMENTS = "/apis/apps/v1/namespaces/default/deployments"
MEGABYTE = 1_000_000


async def many_ports(server: Server) -> list[str]:
    ports = [{"name": f"p{port}", "port": port} for port in range(10_000, 15_000)]
    spec = {"selector": {"app": "media"}, "ports": ports}
    return [await _create(server, f"{DEFAULT}/services", _named("media", spec=spec))]


async def huge_stateful_set(server: Server) -> list[str]:
    quota = _named("five", spec={"hard": {"pods": "5"}})
    spec = objects.deployment("zeros", 200_000)["spec"] | {"podManagementPolicy": "Parallel"}
    spec["template"]["spec"]["schedulerName"] = "nobody"
    limit = await _create(server, f"{DEFAULT}/resourcequotas", quota)
    return [await _create(server, STATEFUL_SETS, _named("zeros", spec=spec)), limit]


async def large_pods(server: Server) -> list[str]:
    deployment = objects.deployment("large", 1_000)
    spec = deployment["spec"]["template"]["spec"]
    spec["schedulerName"] = "nobody"
    spec["containers"][0]["env"] = [{"name": f"V{number}", "value": "v"} for number in range(1_000)]
    return [await _create(server, DEPLOYMENTS, deployment)]


async def many_affinity_terms(server: Server) -> list[str]:
    required = "requiredDuringSchedulingIgnoredDuringExecution"
    rivals = [
        {"topologyKey": "kubernetes.io/hostname", "labelSelector": {"matchLabels": {"app": app}}}
        for app in map(str, range(300))
    ]
    places = [
        {"matchExpressions": [{"key": "rack", "operator": "In", "values": [rack]}]}
        for rack in map(str, range(1_000))
    ]
    deployment = objects.deployment("choosy", 30)
    deployment["spec"]["template"]["spec"]["affinity"] = {
        "podAntiAffinity": {required: rivals},
        "nodeAffinity": {required: {"nodeSelectorTerms": places}},
    }
    return [await _create(server, DEPLOYMENTS, deployment)]


async def unicode_pattern(server: Server) -> list[str]:
    rule = r"self.all(tag, tag.matches('^[\\p{L}\\p{N} _.-]{1,63}$'))"
    tags = {"type": "array", "maxItems": 500, "items": {"type": "string", "maxLength": 63}}
    properties = {"tags": tags | {"x-kubernetes-validations": [{"rule": rule}]}}
    definition = objects.definition(0)
    schema = {"type": "object", "properties": properties}
    definition["spec"]["versions"][0]["schema"] = {"openAPIV3Schema": schema}
    path = await _create(server, DEFINITIONS, definition)
    widget = {"apiVersion": "example.com/v1", "kind": "Widget0"}
    widget |= _named("tagged", tags=[f"tag {number}" for number in range(500)])
    await (await server.connect()).until(201, "POST", objects.WIDGETS, widget)
    return [path]


async def find_in_long_text(server: Server) -> list[str]:
    expression = "object.data.text.find('[a-z]+(.*END)?') != 'END'"
    return await _under_policy(server, expression, "word " * 40_000)


async def quadratic_policy(server: Server) -> list[str]:
    lines = r"object.data.text.split('\n')"
    text = "\n".join(f"line {number}" for number in range(9_000))
    return await _under_policy(server, f"{lines}.all(line, line in {lines})", text)


async def unread_watches(server: Server) -> list[str]:
    path = await _create(server, CONFIG_MAPS, _large("watched", 0))
    watches = []
    for _ in range(100):
        watches.append(watch := await server.connect())
        await watch.begin("GET", f"{CONFIG_MAPS}?watch=1")
        watch.stop_reading()
    await _update(server, "watched", 15)
    for watch in watches:
        watch.close()
    return [path]


async def hot_loop(server: Server) -> list[str]:
    path = await _create(server, CONFIG_MAPS, _large("hot", 0))
    await _update(server, "hot", 1_400)
    return [path]


async def large_list(server: Server) -> list[str]:
    connection = await server.connect()
    maps = (_large(f"part-{number}", number) for number in range(150))
    await send_all([connection], (("POST", CONFIG_MAPS, each) for each in maps))
    await connection.must("GET", CONFIG_MAPS)
    await connection.must("GET", CONFIG_MAPS, b"", PROTOBUF)
    return [f"{CONFIG_MAPS}?labelSelector=size%3Dlarge"]


async def _under_policy(server: Server, expression: str, text: str) -> list[str]:
    """Submit a ConfigMap under a policy. The server may accept or refuse it."""
    rule = {"apiGroups": [""], "apiVersions": ["v1"], "resources": ["configmaps"]}
    constraints = {
        "resourceRules": [rule | {"operations": ["CREATE"]}],
        "objectSelector": {"matchLabels": {"checked": "yes"}},
    }
    validations = [{"expression": "object.data.text != ''"}, {"expression": expression}]
    policy = _named("text", spec={"matchConstraints": constraints, "validations": validations})
    binding = _named("text", spec={"policyName": "text", "validationActions": ["Deny"]})
    paths = [await _create(server, POLICIES, policy), await _create(server, BINDINGS, binding)]
    connection, dry_run = await server.connect(), f"{CONFIG_MAPS}?dryRun=All"
    checked = {"metadata": {"name": "text", "labels": {"checked": "yes"}}}
    await connection.until(422, "POST", dry_run, checked | {"data": {"text": ""}})
    await connection.ask("POST", dry_run, checked | {"data": {"text": text}})
    return paths


async def _create(server: Server, path: str, obj: Object) -> str:
    await (await server.connect()).must("POST", path, obj)
    return f"{path}/{obj['metadata']['name']}"


async def _update(server: Server, name: str, times: int) -> None:
    connection = await server.connect()
    for number in range(1, times + 1):
        patch = {"data": {"round": str(number)}}
        await connection.must("PATCH", f"{CONFIG_MAPS}/{name}", patch, MERGE)


def _named(name: str, **fields: object) -> Object:
    return {"metadata": {"name": name}, **fields}


def _large(name: str, number: int) -> Object:
    data = {"round": str(number), "text": "x" * MEGABYTE}
    return {"metadata": {"name": name, "labels": {"size": "large"}}, "data": data}


INPUTS: dict[str, Callable[[Server], Awaitable[list[str]]]] = {
    "A Service with 5,000 ports": many_ports,
    "A StatefulSet of 200,000 under a quota of five pods": huge_stateful_set,
    "1,000 pods with 1,000 variables each": large_pods,
    "30 pods with 1,300 affinity terms each": many_affinity_terms,
    "500 strings under a Unicode pattern in CEL": unicode_pattern,
    "CEL's `find` in 200 kB": find_in_long_text,
    "A quadratic policy over 9,000 lines": quadratic_policy,
    "100 unread watches, and 15 MB of updates": unread_watches,
    "1,400 updates of a megabyte": hot_loop,
    "A list of 150 MB, as JSON and protobuf": large_list,
}
