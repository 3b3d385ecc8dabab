"""Validating and mutating admission policies."""

import asyncio
import itertools

import orjson
import pytest

from podling.controlplane.apiserver.admission.dynamic.validating_policies import ValidatingPolicy
from podling.controlplane.apiserver.heavy_work import LIGHT
from podling.controlplane.apiserver.request import audit_annotations
from podling.controlplane.apiserver.users import AUTHENTICATED, User
from podling.kube.cel.patience import Overdue, Patience
from tests.controlplane.apiserver.admission.dynamic.hooks import (
    DEPLOYMENTS,
    GROUP,
    Hooks,
    add,
    applying,
    bound,
    checks,
    deployment,
    enforce,
    patch,
    patching,
    policy,
    register,
    rule,
)
from tests.controlplane.apiserver.api import (
    CONFIG_MAPS,
    PATIENCE,
    PODS,
    Api,
    Ids,
    config_map,
    running_api,
)
from tests.manifests import pod

DENIED = "ValidatingAdmissionPolicy 'p' with binding 'p' denied request: "
CONFIG_MAP = {"apiVersion": "v1", "kind": "ConfigMap"}
NEW_PODS = rule("pods", operations="CREATE")


async def denial(api: Api, body: dict, url: str = CONFIG_MAPS) -> str:
    """Return why a dry run is denied, without the words that name the policy; "" if it is not."""
    reply = await api.post(f"{url}?dryRun=All", body)
    return "" if reply.status == 201 else reply.json["message"].rpartition("denied request: ")[2]


async def test_a_policy_denies_with_its_message_and_reason(api: Api) -> None:
    validations = [
        {"expression": "variables.n != '1'"},
        {"expression": "variables.n != '2'", "message": "not two", "reason": "Forbidden"},
        {"expression": "variables.n != '3'", "messageExpression": "'not ' + variables.n"},
        {
            "expression": "variables.n != '4'",
            "messageExpression": "string(object.x)",
            "message": "plain",
        },
    ]
    variables = [
        {"name": "unused", "expression": "object.no.such.field"},
        {"name": "n", "expression": "object.data.n"},
    ]
    await enforce(api, policy(validations=validations, variables=variables))
    replies = [await api.post(CONFIG_MAPS, config_map("a", {"n": n})) for n in "12345"]
    assert [each.status for each in replies] == [422, 403, 422, 422, 201]
    assert [each.json["message"] for each in replies[:4]] == [
        f'configmaps "a" is forbidden: {DENIED}{text}'
        for text in ("failed expression: variables.n != '1'", "not two", "not 3", "plain")
    ]
    assert await denial(api, config_map("b")) == (
        "expression 'variables.n != '1'' resulted in error: composited variable \"n\" fails to "
        "evaluate: no such key: data"
    )


async def test_a_policy_is_in_force_on_another_server(api: Api) -> None:
    async with running_api(api.storage, ids=Ids("other")) as other:
        await enforce(api, policy(validations=checks("false")))
        await other.reached()
        assert await denial(other, config_map("a")) == "failed expression: false"


async def test_a_binding_can_warn_and_audit_instead(api: Api) -> None:
    annotated = [{"key": "who", "valueExpression": "request.userInfo.username"}]
    body = policy(validations=checks("true", "false"), auditAnnotations=annotated)
    await enforce(api, body, validationActions=["Warn", "Audit"])
    audit_annotations.current.set(annotations := {})
    reply = await api.post(CONFIG_MAPS, config_map("a"))
    assert (reply.status, "Validation failed for" in reply.headers["Warning"]) == (201, True)
    assert annotations["p/who"] == "kubernetes-admin"
    [failure] = orjson.loads(annotations["validation.policy.admission.k8s.io/validation_failure"])
    assert (failure["expressionIndex"], failure["validationActions"]) == (1, ["Warn", "Audit"])


async def test_rules_exclusions_and_conditions_narrow_a_policy(api: Api) -> None:
    conditions = [{"name": "c", "expression": "request.name != 'c'"}]
    named = rule("configmaps") | {"resourceNames": ["a", "b", "c"]}
    excluded = {"excludeResourceRules": [rule("*") | {"resourceNames": ["b"]}]}
    body = policy(named, validations=checks("false"), matchConditions=conditions)
    await enforce(api, body, matchResources=excluded)
    assert [bool(await denial(api, config_map(name))) for name in "abcd"] == [1, 0, 0, 0]


async def test_a_binding_can_admit_everything_until_its_parameter_exists(api):
    body = policy(NEW_PODS, paramKind=CONFIG_MAP, validations=checks("false"))
    await enforce(api, body, paramRef={"name": "param", "parameterNotFoundAction": "Allow"})
    assert not await denial(api, pod("before"), PODS)
    await api.create(CONFIG_MAPS, config_map("param"))
    await api.reached()
    assert await denial(api, pod("after"), PODS)


async def test_every_selected_parameter_must_allow_the_request(api: Api) -> None:
    body = policy(
        NEW_PODS, paramKind=CONFIG_MAP, validations=checks("object.metadata.name != params.data.no")
    )
    reference = {"selector": {"matchLabels": {"is": "param"}}, "parameterNotFoundAction": "Deny"}
    await enforce(api, body, paramRef=reference)
    assert "no params found" in await denial(api, pod("a"), PODS)
    for name in "ab":
        await api.create(CONFIG_MAPS, config_map(name, {"no": name}, labels={"is": "param"}))
    await api.reached()
    assert [bool(await denial(api, pod(name), PODS)) for name in "abc"] == [True, True, False]


@pytest.mark.parametrize("failure_policy", ["Fail", "Ignore"])
@pytest.mark.parametrize(
    ("spec", "text"),
    [
        (
            {"paramKind": {"apiVersion": "a.io/v1", "kind": "None"}, "validations": checks("true")},
            "failed to find resource referenced by paramKind: 'a.io/v1, Kind=None'",
        ),
        (
            {"validations": checks("lists.range(2000).all(a, lists.range(2000).all(b, a+b >= 0))")},
            "operation cancelled: actual cost limit exceeded",
        ),
    ],
)
async def test_the_failure_policy_decides_what_cannot_be_evaluated(
    api: Api, spec: dict, text: str, failure_policy: str
) -> None:
    await enforce(api, policy(**spec, failurePolicy=failure_policy))
    found = await denial(api, config_map("a"))
    assert found.endswith(text) if failure_policy == "Fail" else not found


async def grant(api: Api, user: str, *rules: tuple[str, str, str]) -> None:
    """Allow a user the verbs on the resources, given as (group, resource, verb)."""
    rbac, named = "/apis/rbac.authorization.k8s.io/v1", {"metadata": {"name": user}}
    allowed = [{"apiGroups": [a], "resources": [b], "verbs": [c]} for a, b, c in rules]
    await api.create(f"{rbac}/clusterroles", {**named, "rules": allowed})
    reference = {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": user}
    binding = {**named, "roleRef": reference, "subjects": [{"kind": "User", "name": user}]}
    await api.create(f"{rbac}/clusterrolebindings", binding)


@pytest.mark.whole_api
async def test_parameters_can_only_be_named_by_those_who_may_read_them(api: Api) -> None:
    await grant(api, "ada", ("admissionregistration.k8s.io", "*", "*"), ("", "configmaps", "get"))
    api.user = User("ada", (AUTHENTICATED,))
    secrets = policy(paramKind={**CONFIG_MAP, "kind": "Secret"}, validations=checks("true"))
    refused = await api.post(*bound(secrets)[0])
    assert 'spec.paramKind: Forbidden: user ada must have "get"' in refused.json["message"]
    body = policy(paramKind=CONFIG_MAP, validations=checks("true"))
    await enforce(api, body, paramRef={"name": "a", "parameterNotFoundAction": "Deny"})
    all_of_them = {"spec": {"paramRef": {"name": None, "selector": {}}}}
    refused = await api.patch(f"{GROUP}/validatingadmissionpolicybindings/p", all_of_them)
    assert 'user ada does not have "list" permission' in refused.json["message"]


@pytest.mark.whole_api
async def test_expressions_see_the_namespace_and_the_permissions_of_the_user(api: Api) -> None:
    await grant(api, "ada", ("", "configmaps", "create"))
    may_delete = "authorizer.requestResource.check('delete').allowed()"
    validations = checks(
        "namespaceObject.metadata.name == 'default'",
        "!authorizer.serviceAccount('a', 'b').group('').resource('pods').check('get').allowed()",
        may_delete,
    )
    await enforce(api, policy(validations=validations))
    assert await denial(api, config_map("a")) == ""
    api.user = User("ada", (AUTHENTICATED,))
    assert await denial(api, config_map("a")) == f"failed expression: {may_delete}"


async def test_a_nul_does_not_hide_the_rest_of_a_string(api: Api) -> None:
    await enforce(api, policy(validations=checks("object.data.a in ['good', r'\\u0000']")))
    assert await denial(api, config_map("a", {"a": "good\0evil"}))
    assert not await denial(api, config_map("a", {"a": "\\u0000"}))


async def test_the_status_has_the_type_errors_of_each_generation(api: Api) -> None:
    url = f"{GROUP}/validatingadmissionpolicies"

    async def warnings(generation: int) -> list[dict]:
        async with asyncio.timeout(PATIENCE):
            while True:
                status = (await api.get(f"{url}/p")).json["status"]
                if status.get("observedGeneration") == generation:
                    return status["typeChecking"].get("expressionWarnings", [])
                await asyncio.sleep(0)

    matched = rule("deployments", group="apps", version="v1")
    good = "object.spec.template.spec.containers.all(c, c.image != '' && has(c.resources.limits))"
    await api.create(url, policy(matched, validations=checks(good, "object.replicas > 1")))
    [found] = await warnings(1)
    assert found["fieldRef"] == "spec.validations[1].expression"
    assert found["warning"].startswith(
        "apps/v1, Kind=Deployment: ERROR: <input>:1:7: undefined field 'replicas'\n"
    )
    await api.patch(f"{url}/p", {"spec": {"validations": checks(good)}})
    assert await warnings(2) == []


async def test_mutations_merge_and_patch_one_after_the_other(api: Api) -> None:
    sidecar = (
        "Object{spec: Object.spec{containers: ["
        "Object.spec.containers{name: 'proxy', image: variables.image}]}}"
    )
    label = (
        "[JSONPatch{op: 'add', path: '/metadata/labels', value: {}}, JSONPatch{op: 'add', path: "
        "'/metadata/labels/' + jsonpatch.escapeKey('a.io/n'), "
        "value: string(size(object.spec.containers))}]"
    )
    skipped = (
        "[JSONPatch{op: 'test', path: '/kind', value: ''}, JSONPatch{op: 'remove', path: '/spec'}]"
    )
    mutations = [applying(sidecar), patching(label), patching(skipped)]
    variables = [{"name": "image", "expression": "'envoy:' + object.metadata.name"}]
    await enforce(api, policy(NEW_PODS, mutations=mutations, variables=variables))
    created = await api.create(PODS, pod("a"))
    by_name = {each["name"]: each for each in created["spec"]["containers"]}
    assert (by_name["proxy"]["image"], by_name["proxy"]["imagePullPolicy"]) == (
        "envoy:a",
        "IfNotPresent",
    )
    assert created["metadata"]["labels"] == {"a.io/n": "2"}


@pytest.mark.parametrize(
    ("mutation", "text"),
    [
        (applying("Object{spec: Object.spec{none: 1}}"), ".spec.none: field not declared"),
        (applying("Object{spec: Object.spec{selector: Object.spec.selector{}}}"), "atomic"),
        (patching("[JSONPatch{op: 'remove', path: '/none'}]"), "JSON Patch: "),
        (patching("[JSONPatch{op: 'add', path: '/none', value: 1}]"), 'unknown field "none"'),
        (patching("object.none"), "no such key: none"),
    ],
)
async def test_a_mutation_that_does_not_fit_refuses_the_request(api: Api, mutation, text) -> None:
    await enforce(api, policy(rule("deployments", operations="CREATE"), mutations=[mutation]))
    assert text in await denial(api, deployment("a"), DEPLOYMENTS)


async def test_a_policy_runs_again_after_a_webhook_has_changed_the_object(api: Api, hooks: Hooks):
    counted = applying("Object{data: {'count': string(size(object.data))}}")
    await enforce(api, policy(mutations=[counted], reinvocationPolicy="IfNeeded"))
    await register(api, "mutating", hooks.webhook(patch(add("/data/b", ""))))
    created = await api.create(CONFIG_MAPS, config_map("a", {"a": ""}))
    assert (hooks.seen[0]["object"]["data"]["count"], created["data"]["count"]) == ("1", "3")


@pytest.mark.parametrize("failure_policy", ["Fail", "Ignore"])
async def test_a_large_object_is_judged_like_a_small_one(api: Api, failure_policy: str) -> None:
    conditions = [{"name": "c", "expression": "object.data.size.find('[0-9]+') != '9'"}]
    small = "quantity(object.data.size).isLessThan(quantity('4Gi'))"
    spec = {"matchConditions": conditions, "failurePolicy": failure_policy}
    await enforce(api, policy(validations=checks(small), **spec))
    for padding in ({}, {f"k{n}": "" for n in range(LIGHT)}):
        bodies = [config_map("a", {"size": size, **padding}) for size in ("1Gi", "8Gi", "9Gi")]
        assert [await denial(api, each) for each in bodies] == [
            "",
            f"failed expression: {small}",
            "",
        ]


def test_compiling_gives_way_when_patience_ends_and_can_be_repeated() -> None:
    compiled = ValidatingPolicy(policy(validations=checks(*["has(object.data)"] * 5)))
    ticks = itertools.count(1).__next__
    with pytest.raises(Overdue):
        Patience(0.5, 1, ticks, ticks).run(compiled.compile)
    assert compiled.reads is None
    assert "object" in compiled.compile()


async def test_requests_that_wait_for_a_long_compilation_are_all_judged(api: Api) -> None:
    await enforce(api, policy(validations=checks(*(f"object.data.n != '{n}'" for n in range(60)))))
    found = await asyncio.gather(*(denial(api, config_map("a", {"n": n})) for n in ("59", "60")))
    assert found == ["failed expression: object.data.n != '59'", ""]
