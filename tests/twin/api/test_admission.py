"""The same requests go to kube-apiserver and to Podling, with the same webhooks and policies.

Codes, reasons, messages and warnings must agree, and so must what the webhooks are sent.
"""

import asyncio
from collections.abc import AsyncIterator
from functools import partial
from pathlib import Path
from typing import Any

import orjson
import pytest
from aiohttp import web

from podling.kube import versions
from podling.kube.client.client import JSON
from podling.kube.objects.meta import Object
from tests.controlplane.apiserver.admission.dynamic.hooks import (
    ALLOWED,
    DEPLOYMENTS,
    GROUP,
    Hooks,
    add,
    applying,
    bound,
    checks,
    deployment,
    patch,
    patching,
    policy,
    rule,
    running_hooks,
)
from tests.controlplane.apiserver.api import CONFIG_MAPS, PODS, config_map
from tests.manifests import pod
from tests.ports import free_ports
from tests.twin import sides
from tests.twin.api.excuses import excuse
from tests.twin.api.responses import MERGE, differences, send

pytestmark = [pytest.mark.ci_root, *sides.MARKS]

FLAGS = (
    # Mutating policies are in v1 only from Kubernetes 1.36 on.
    "--feature-gates=MutatingAdmissionPolicy=true",
    "--runtime-config=admissionregistration.k8s.io/v1beta1=true",
)
UNCOMPARED = ("managedFields", "extra")
PARAMS = {"apiVersion": "v1", "kind": "ConfigMap"}
Request = tuple[str, str, Any]


class Admitted:
    """Sends each request to both sides, and collects the differences, also in what webhooks see."""

    def __init__(self, both: tuple[sides.Side, sides.Side], hooks: Hooks) -> None:
        self._sides = both
        self._hooks = hooks
        self.compared = 0
        self.differences: list[str] = []

    async def create(self, *objects: tuple[str, Object]) -> None:
        real, ours = self._sides
        for url, body in objects:
            await real.must("POST", url.replace("v1/mutatingadm", "v1beta1/mutatingadm"), body)
            await ours.must("POST", url, body)

    async def settle(self) -> None:
        """Wait until the real server acts on everything created so far."""
        failing = patching("[JSONPatch{op: 'remove', path: '/none'}]")
        for spec in ({"validations": checks("false")}, {"mutations": [failing]}):
            name = f"last-{next(iter(spec))}"
            secrets = rule("secrets", operations="CREATE")
            await self.create(*bound(policy(secrets, name=name, **spec)))
            url = "/api/v1/namespaces/default/secrets?dryRun=All"
            while name not in str(
                await self._sides[0].ask("POST", url, {"metadata": {"name": "a"}})
            ):
                pass

    async def compare(self, method: str, url: str, body: Any = None) -> None:
        outcomes = []
        for side in self._sides:
            self._hooks.seen.clear()
            response = await send(side, method, url, body, MERGE if method == "PATCH" else JSON)
            outcomes.append(response.outcome() | {"seen": list(self._hooks.seen)})
        self.compared += 1
        lines = (f"{method} {url} {each}" for each in differences(*outcomes, UNCOMPARED))
        self.differences += [line for line in lines if not excuse(line)]


@pytest.fixture
async def hooks(tmp_path: Path) -> AsyncIterator[Hooks]:
    async with running_hooks(tmp_path) as running:
        yield running


@pytest.fixture
async def pair(hooks: Hooks) -> AsyncIterator[Admitted]:
    newest = partial(sides.podling_cluster, version=f"1.{versions.NEWEST}")
    async with sides.both_sides(controllers=False, candidate=newest, flags=FLAGS) as both:
        yield Admitted(both, hooks)


def webhook_cases(hooks: Hooks) -> list[tuple[str, Any, Object]]:
    """Return the phase, the answer and further fields of webhooks for ConfigMaps."""
    closed = {"url": f"https://127.0.0.1:{free_ports(1)[0]}//a"}
    untrusted = {"url": f"https://127.0.0.1:{hooks.port}/0"}
    missing = {"service": {"namespace": "default", "name": "none", "path": "/a"}}
    failing = [{"name": name, "expression": f"object.{name} == 1"} for name in "ab"]
    refusals = [{}, {"reason": "Why"}, {"message": "no", "code": 403}, {"code": 200, "reason": "X"}]
    statuses = [
        lambda _, code=code: web.Response(status=code, text="oh") for code in (400, 404, 500, 503)
    ]
    validating = [
        *({"allowed": False, "status": each, "warnings": ["w"]} for each in refusals),
        *statuses,
        {**ALLOWED, "uid": "other"},
        {**ALLOWED, "warnings": ["one", "two", "one"]},
        patch(add("/data", {})),
        lambda _: web.json_response({}),
        lambda request: web.json_response({"response": {"uid": request["uid"], **ALLOWED}}),
    ]
    mutating = [
        {**ALLOWED, "patch": "W10="},
        {**ALLOWED, "patchType": "JSONPatch"},
        {**patch(add("/data", {})), "patchType": "Merge"},
        patch(add("/data", {"a": "b"}), add("/unknown", 1)),
        patch(add("/data", {"a": 1})),
        patch(add("/data", {"a b": ""})),
        patch(add("/metadata/namespace", "kube-system")),
    ]
    return [
        *(("validating", each, {}) for each in validating),
        *(("mutating", each, {}) for each in mutating),
        *(("mutating", ALLOWED, {"clientConfig": each}) for each in (closed, untrusted, missing)),
        ("mutating", lambda _: asyncio.Event().wait(), {"timeoutSeconds": 1}),
        ("validating", ALLOWED, {"clientConfig": closed, "failurePolicy": "Ignore"}),
        ("validating", ALLOWED, {"matchConditions": failing}),
        ("validating", {**ALLOWED, "uid": ""}, {"admissionReviewVersions": ["v1beta1"]}),
    ]


def policy_cases() -> list[tuple[Object, Object]]:
    """Return the specs of policies for ConfigMaps, each with that of its binding."""
    absent = {"paramRef": {"name": "none", "parameterNotFoundAction": "Deny"}}
    present = {"paramRef": {"name": "params", "parameterNotFoundAction": "Deny"}}
    said = [
        {
            "expression": "false",
            "messageExpression": "string(params.data.text)",
            "reason": "Forbidden",
        }
    ]
    broken = [{"name": "a", "expression": "object.none"}]
    hundred = str(list(range(110)))
    expressions = (
        "false",
        "object.none == 1",
        "oldObject.data == object.data",
        "has(oldObject.data) || oldObject.?data.hasValue()",
        "request.subResource == ''",
        "namespaceObject.metadata.labels['kubernetes.io/metadata.name'] != 'default'",
        "!authorizer.requestResource.check('delete').allowed()",
        "authorizer.serviceAccount('a', 'b').path('/metrics').check('get').allowed()",
        f"{hundred}.all(a, {hundred}.all(b, a + b >= 0))",
        f"{hundred}.all(a, {hundred}.all(b, {hundred}.all(c, a + b + c >= 0)))",
    )
    mutations = (
        applying("Object{metadata: Object.metadata{labels: {'a': request.operation}}}"),
        applying("Object{none: 1}"),
        applying("Object{data: {'a': object.none}}"),
        patching("[JSONPatch{op: 'add', path: '/data', value: {'a': jsonpatch.escapeKey('/')}}]"),
        patching("[JSONPatch{op: 'add', path: '/none', value: 1}]"),
        patching("[JSONPatch{op: 'test', path: '/kind', value: ''}]"),
    )
    return [
        *(({"validations": checks(each)}, {}) for each in expressions),
        *(({"mutations": [each]}, {}) for each in mutations),
        ({"validations": checks("false", "1 > 2")}, {"validationActions": ["Warn"]}),
        ({"validations": checks("object.none == 1"), "failurePolicy": "Ignore"}, {}),
        ({"validations": checks("variables.a == 1"), "variables": broken}, {}),
        (
            {
                "validations": checks("true"),
                "matchConditions": [{"name": "a", "expression": "object.a == 1"}],
            },
            {},
        ),
        ({"validations": said, "paramKind": PARAMS}, present),
        ({"validations": said, "paramKind": PARAMS}, absent),
        ({"mutations": [applying("Object{data: params.data}")], "paramKind": PARAMS}, present),
        ({"mutations": [applying("Object{data: params.data}")], "paramKind": PARAMS}, absent),
    ]


def requests_of_every_shape() -> list[Request]:
    named, accounts = {"metadata": {"name": "a"}}, "/api/v1/namespaces/default/serviceaccounts"
    enforce = "pod-security.kubernetes.io/enforce"
    target = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "a"}
    spec = {"scaleTargetRef": target, "maxReplicas": 2, "targetCPUUtilizationPercentage": 50}
    scaler = {"metadata": {"name": "refused"}, "spec": spec}
    return [
        ("POST", f"{DEPLOYMENTS}?fieldManager=me&fieldValidation=Strict", deployment("a")),
        ("PATCH", f"{DEPLOYMENTS}/a/scale?dryRun=All", {"spec": {"replicas": 2}}),
        ("PATCH", f"{DEPLOYMENTS}/a/status", {"status": {"replicas": 1}}),
        ("DELETE", f"{DEPLOYMENTS}/a", {"propagationPolicy": "Background"}),
        ("POST", PODS, pod("a", schedulerName="nobody")),
        ("POST", f"{PODS}/a/binding", {**named, "target": {"name": "node"}}),
        ("GET", f"{PODS}/a/exec?command=ls&stdout=true&stderr=true", None),
        ("POST", f"{PODS}/a/eviction?dryRun=All", named),
        ("POST", accounts, named),
        ("POST", f"{accounts}/a/token", {**named, "spec": {"audiences": ["a"]}}),
        ("POST", "/api/v1/namespaces", {**named, "status": {"phase": "Active"}}),
        ("PATCH", "/api/v1/namespaces/a", {"metadata": {"labels": {enforce: "restricted"}}}),
        ("POST", "/api/v1/namespaces/a/pods", pod("a", hostNetwork=True)),
        ("POST", "/apis/apps/v1/namespaces/a/deployments", deployment("a")),
        ("POST", f"{accounts}?dryRun=All", {"metadata": {"generateName": "refused-"}}),
        ("POST", "/apis/autoscaling/v1/namespaces/default/horizontalpodautoscalers", scaler),
        *(
            ("POST", f"{GROUP}/validatingadmissionpolicies", policy(validations=checks(each)))
            for each in ("1", "object.data", "request.none")
        ),
    ]


def allow_most(request: Object) -> Object:
    """Refuse what would need a kubelet, or have a result that differs by chance or by release."""
    is_refused = request.get("subResource") in ("exec", "token")
    return {"allowed": not is_refused and b'"refused' not in orjson.dumps(request["object"])}


async def test_codes_and_messages_agree_with_kube_apiserver(pair: Admitted, hooks: Hooks) -> None:
    await pair.create((CONFIG_MAPS, config_map("params", {"text": "from the parameters"})))
    names = []

    def selected() -> Object:
        names.append(f"case-{len(names)}")
        return {"objectSelector": {"matchLabels": {"case": names[-1]}}}

    def configuration(phase: str, name: str, webhook: Object) -> tuple[str, Object]:
        body = {"metadata": {"name": name}, "webhooks": [webhook]}
        return f"{GROUP}/{phase}webhookconfigurations", body

    for phase, answer, fields in webhook_cases(hooks):
        webhook = hooks.webhook(answer, **fields, **selected())
        await pair.create(configuration(phase, names[-1], webhook))
    for spec, binding in policy_cases():
        matched = selected()
        await pair.create(*bound(policy(name=names[-1], **spec), matchResources=matched, **binding))
    for field in ("uid", "name"):  # These two are also tried in an update.
        webhook = hooks.webhook(patch(add(f"/metadata/{field}", "other")), **selected())
        await pair.create(configuration("mutating", names[-1], webhook))
    watched = rule("deployments/*", "pods/*", "serviceaccounts/*", "namespaces")
    for phase in ("mutating", "validating"):
        webhook = hooks.webhook(allow_most, watched, rule("horizontalpodautoscalers", version="v2"))
        await pair.create(configuration(phase, "all", webhook))
    await pair.settle()
    for name in names:
        await pair.compare("POST", CONFIG_MAPS, config_map(name, labels={"case": name}))
    for name in names[-2:]:
        await pair.compare(
            "PATCH", f"{CONFIG_MAPS}/params", {"metadata": {"labels": {"case": name}}}
        )
    for request in requests_of_every_shape():
        await pair.compare(*request)
    assert pair.compared > 60
    assert not pair.differences, "\n".join(pair.differences)
