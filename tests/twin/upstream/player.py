"""Sends the steps of a case to an API server.

A target is a path, or `PLURAL[.VERSION][/NAME[/SUBRESOURCE]][?QUERY]` in the case's namespace.
`widgets` is the case's custom kind, and `crd` its definition.

    get, delete                the HTTP methods
    post, put, apply           the body gets the target's kind and name, unless it has its own
    merge, strategic, json     the other types of patches
    edit                       reads the object, changes it by a merge or JSON patch, and puts it
    watch TARGET COUNT         reads so many events
    pick TARGET [KEY, ...]     gets a part of a shared document; in a list, a key is a name, 0
                               or -1, and the last key may be `KEYS`

These verbs set a case up, so only their code and any warning or refusal are compared:

    define widgets BODY        defines the kind anew; the body has a `schema` and further fields
                               of each version, and may have `versions`, `spec` and `metadata`;
                               `convert` is a webhook with a JSON patch by version, an `answer`
                               or an HTTP `code`
    mutate RESOURCES BODY      registers a webhook, which gives the body's `answer` or `patch`
    validate RESOURCES BODY
    policy RESOURCES BODY      creates an admission policy with that spec, and its `binding`; it
                               is a mutating one if it has `mutations`
    bind POLICY BODY           gives a mutating policy a second binding with that spec
"""

import re
from urllib.parse import parse_qsl

import orjson
import yaml
from aiohttp import web

from podling.kube.client.client import JSON
from podling.kube.client.transport import HttpRequest, HttpResponse
from podling.kube.kinds import CUSTOM_RESOURCE_DEFINITION, Kind
from podling.kube.patches import json_patch, merge_patch
from tests.controlplane.apiserver.admission.dynamic import hooks as admission
from tests.twin.upstream import notation
from tests.twin.upstream.outcomes import LOADER, Outcomes, decode
from tests.waiting import until

TIMEOUT = 120
STEP = re.compile(r"(\w+) (\S+)((?: [A-Z][\w-]+=\S*)*) ?(.*)", re.DOTALL)
PATCHES = {
    "apply": "application/apply-patch+yaml",
    "merge": "application/merge-patch+json",
    "strategic": "application/strategic-merge-patch+json",
    "json": "application/json-patch+json",
}
DEFINITIONS = ("crd", "customresourcedefinitions")
UNSETTLED = re.compile(rb'"conditions":null|Installing|InstanceDeletionPending')
CONFIGURATIONS = (*DEFINITIONS, "validating", "mutating", "apiservices")
ANYTHING = {"x-kubernetes-preserve-unknown-fields": True}


class Player:
    """Plays one case. `server` has a `transport`, its `kinds` by plural, and `pass_a_second`."""

    def __init__(self, server, hooks, case):
        self._server = server
        self._hooks = hooks
        self._case = case
        self._widgets = Kind(f"{case.id}.example.com", "v1", "Widget", "widgets", True)
        self._own_namespaces = {"namespaceSelector": {"matchLabels": {"case": case.id}}}
        self._answers = []
        self._reviews = []

    async def play(self):
        """Return the outcome of each step."""
        namespace = {"name": self._case.id, "labels": {"case": self._case.id}}
        await self._send("POST", "/api/v1/namespaces", {"metadata": namespace})
        await self._server.pass_a_second(reconfigured=False)
        outcomes = Outcomes(self._case)
        results = []
        for step in self._case.steps:
            line = notation.expand(step, self._case, self._answers)
            verb, target, headers, text = STEP.fullmatch(line).groups()
            headers = dict(header.split("=", 1) for header in headers.split())
            if text.startswith("raw "):
                body = text.removeprefix("raw ").replace("\\n", "\n").encode()
            else:
                body = yaml.load(text, LOADER)
            response = await self._step(verb, target, headers, body)
            self._answers.append(decode(response))
            is_setup = verb in ("define", "mutate", "validate", "policy", "bind")
            shown = None if is_setup and response.status < 300 else self._answers[-1]
            results.append(outcomes.of(response, shown, self._reviews))
            self._reviews.clear()
            if target.startswith(DEFINITIONS):
                await self._wait_for_status(target)
            reconfigured = is_setup or (verb != "get" and target.startswith(CONFIGURATIONS))
            await self._server.pass_a_second(reconfigured)
        return results

    async def _wait_for_status(self, definition):
        """A busy server may take long to react to a definition."""
        url, _ = self._locate(definition, "get")

        async def is_settled():
            return not UNSETTLED.search((await self._send("GET", url)).body)

        await until(is_settled, seconds=TIMEOUT, pause=self._server.poll_seconds)

    async def _step(self, verb, target, headers, body):
        if verb == "define":
            return await self._define(body or {})
        if verb in ("mutate", "validate"):
            return await self._register(verb, target, body or {})
        if verb == "policy":
            return await self._enforce(target, body)
        if verb == "bind":
            url = self._server.kinds["mutatingadmissionpolicybindings"].path("")
            binding = {"metadata": {"name": f"{target}-b"}, "spec": {"policyName": target, **body}}
            return await self._send("POST", url, binding)
        url, identity = self._locate(target, verb)
        if verb == "watch":
            return await self._watch(url, headers, body)
        if verb == "pick":
            return _part(await self._send("GET", url, None, headers), body)
        if verb == "edit":
            readable = url.partition("?")[0].removesuffix("/finalize")
            stored = decode(await self._send("GET", readable))
            patch = json_patch if isinstance(body, list) else merge_patch
            return await self._send("PUT", url, patch.apply(stored, body or {}), headers)
        if verb in ("post", "put", "apply") and not isinstance(body, bytes) and identity:
            body = identity | (body or {})
            body["metadata"] = identity["metadata"] | body["metadata"]
        if verb in PATCHES:
            return await self._send("PATCH", url, body, {"Content-Type": PATCHES[verb]} | headers)
        return await self._send(verb.upper(), url, body, headers)

    def _locate(self, target, verb):
        """Return the URL of a target, and the fields that name its object."""
        if target.startswith("/"):
            return target, {}
        target = re.sub("^crd", f"customresourcedefinitions/widgets.{self._widgets.group}", target)
        path, _, query = target.partition("?")
        resource, *parts = path.split("/")
        plural, _, version = resource.partition(".")
        kind = self._widgets if plural == "widgets" else self._server.kinds[plural]
        kind = Kind(kind.group, version or kind.version, kind.kind, plural, kind.namespaced)
        metadata = {"name": parts[0]} if parts else {}
        if verb == "post" and len(parts) == 1:
            parts = []
        if verb == "apply" and "fieldManager" not in query:
            query += "&fieldManager=applier"
        url = "/".join([kind.path(self._case.id), *parts]) + f"?{query}"
        return url, {"apiVersion": kind.api_version, "kind": kind.kind, "metadata": metadata}

    async def _send(self, method, url, body=None, headers=()):
        request = _request(method, url, body, headers)
        while True:
            response = await self._server.transport.request(request, timeout=TIMEOUT)
            is_starting = b"storage is (re)initializing" in response.body
            if not is_starting or b"conversion webhook" in response.body:
                return response

    async def _watch(self, url, headers, count):
        await self._send("GET", url.partition("?")[0])  # This waits for a new kind's cache.
        request = _request("GET", f"{url}&watch=true&timeoutSeconds=10", None, headers)
        stream = await self._server.transport.stream(request, timeout=TIMEOUT)
        is_binary = "protobuf" in stream.headers["content-type"]
        data = b""
        chunks = aiter(stream)
        while stream.status != 200 or (not is_binary and data.count(b"\n") < count):
            if not (chunk := await anext(chunks, b"")):
                break
            data += chunk
        await stream.close()
        if stream.status == 200:
            data = b"[" + b",".join(data.splitlines()[:count]) + b"]"
        return HttpResponse(stream.status, stream.headers, data)

    async def _define(self, body):
        group = self._widgets.group
        if "convert" in body:
            body.setdefault("spec", {})["conversion"] = self._conversion(body.pop("convert"))
        definition = _definition(group, body)
        is_namespaced = definition["spec"]["scope"] == "Namespaced"
        self._widgets = Kind(group, "v1", "Widget", "widgets", is_namespaced)
        url = CUSTOM_RESOURCE_DEFINITION.path("", f"widgets.{group}")
        if (await self._send("GET", url)).status == 200:
            return await self._send("PATCH", url, definition, {"Content-Type": PATCHES["merge"]})
        response = await self._send("POST", CUSTOM_RESOURCE_DEFINITION.path(""), definition)

        async def is_established():
            return b"InitialNamesAccepted" in (await self._send("GET", url)).body

        if response.status == 201:
            await until(is_established, seconds=TIMEOUT, pause=self._server.poll_seconds)
        return response

    def _conversion(self, fields):
        def convert(request):
            if "code" in fields:
                return web.Response(status=fields["code"])
            version = request["desiredAPIVersion"]
            patch = fields.get(version.partition("/")[2], [])
            objects = [json_patch.apply(obj, patch) for obj in request["objects"]]
            converted = [obj | {"apiVersion": version} for obj in objects]
            answer = {"result": {"status": "Success"}, "convertedObjects": converted}
            return answer | fields.get("answer", {})

        webhook = {
            "clientConfig": self._hooks.webhook(convert)["clientConfig"],
            "conversionReviewVersions": [fields.get("review", "v1")],
        }
        return {"strategy": "Webhook", "webhook": webhook}

    async def _register(self, verb, resources, fields):
        name = f"step{len(self._answers) + 1}"
        answer = admission.patch(*fields.pop("patch")) if "patch" in fields else admission.ALLOWED
        answer = answer | fields.pop("answer", {})

        def review(request):
            self._reviews.append({**request, "userInfo": None, "webhook": name})
            return answer

        fields = {"name": f"{name}.example.com", **self._own_namespaces, **fields}
        webhook = self._hooks.webhook(review, self._rule(resources, "*"), **fields)
        body = {"metadata": {"name": f"{self._case.id}-{name}"}, "webhooks": [webhook]}
        phase = "mutating" if verb == "mutate" else "validating"
        return await self._send("POST", f"{admission.GROUP}/{phase}webhookconfigurations", body)

    async def _enforce(self, resources, spec):
        binding = spec.pop("binding", {})
        constraints = self._own_namespaces | spec.pop("matchConstraints", {})
        name = f"{self._case.id}-step{len(self._answers) + 1}"
        policy = admission.policy(self._rule(resources, "CREATE UPDATE"), name=name, **spec)
        policy["spec"]["matchConstraints"] |= constraints
        for url, body in admission.bound(policy, **binding):
            kind = self._server.kinds[url.rpartition("/")[2]]
            response = await self._send("POST", kind.path(""), body)
            if response.status != 201:
                break
        return response

    def _rule(self, resources, operations):
        group = self._widgets.group if resources.startswith("widgets") else "*"
        return admission.rule(*resources.split(","), operations=operations, group=group)


def _request(method, url, body, headers):
    path, _, query = url.partition("?")
    if not isinstance(body, bytes):
        body = b"" if body is None else orjson.dumps(body)
    headers = {"Accept": JSON, "Content-Type": JSON, "User-Agent": "twin", **dict(headers)}
    return HttpRequest(method, path, dict(parse_qsl(query)), headers, body)


def _part(response, keys):
    if response.status != 200:
        return response
    value = orjson.loads(response.body)  # Upstream calls some of these documents plain text.
    for key in keys:
        if isinstance(value, list):
            named = {each.get("metadata", each).get("name"): each for each in value}
            value = named | {0: value[0], -1: value[-1]}
        value = sorted(value or ()) if key == "KEYS" else (value or {}).get(key)
    return HttpResponse(200, {"content-type": JSON}, orjson.dumps(value))


def _definition(group, body):
    metadata = {"name": f"widgets.{group}", **body.pop("metadata", {})}
    names = {"plural": "widgets", "kind": "Widget"}
    spec = {"group": group, "names": names, "scope": "Namespaced", **body.pop("spec", {})}
    spec["versions"] = []
    for given in body.pop("versions", [{"name": "v1"}]):
        version = {"served": True, "storage": given["name"] == "v1", **body, **given}
        schema = {"type": "object", **version.get("schema", ANYTHING)}
        spec["versions"].append(version | {"schema": {"openAPIV3Schema": schema}})
    return {"metadata": metadata, "spec": spec}
