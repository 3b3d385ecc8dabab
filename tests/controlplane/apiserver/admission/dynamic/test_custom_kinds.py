"""Webhooks, policies and validation rules on custom resources."""

from pathlib import Path

from podling.controlplane.apiserver.storage import encoded
from podling.kube import kinds
from podling.kube.objects.meta import Object
from tests.controlplane.apiserver.admission.dynamic.hooks import (
    ALLOWED,
    Hooks,
    add,
    bound,
    checks,
    patch,
    policy,
    register,
    rule,
)
from tests.controlplane.apiserver.api import CONFIG_MAPS, Api, config_map
from tests.controlplane.apiserver.catalogue import CATALOGUE
from tests.controlplane.apiserver.custom_resources.definitions import (
    CRDS,
    CRONTABS,
    crontab,
    define,
)
from tests.controlplane.apiserver.custom_resources.webhook import running_webhook
from tests.controlplane.apiserver.custom_resources.widgets import Widgets, convert


async def test_unknown_fields_of_a_webhook_are_pruned_after_admission(
    api: Api, hooks: Hooks
) -> None:
    await define(api)
    await register(api, "mutating", hooks.webhook(patch(add("/spec/unknown", 1)), rule("crontabs")))
    await register(api, "validating", hooks.webhook(ALLOWED, rule("crontabs")))
    created = await api.create(CRONTABS, crontab())
    assert hooks.seen[-1]["object"]["spec"]["unknown"] == 1
    assert "unknown" not in created["spec"]
    assert (await api.get(f"{CRONTABS}/a")).json == created


async def test_a_webhook_of_one_version_changes_a_write_in_another(
    api: Api, hooks: Hooks, tmp_path: Path
) -> None:
    (tmp_path / "conversion").mkdir()
    async with running_webhook(tmp_path / "conversion", convert=convert) as webhook:
        widgets = Widgets(webhook.client_config)
        await define(api, widgets.definition())
        mutating = hooks.webhook(patch(add("/spec/old", "x")), rule("widgets", version="v1"))
        await register(api, "mutating", mutating)
        created = await api.create(widgets.url("v2"), widgets.widget("v2", spec={"size": 1}))
        assert hooks.seen[-1]["object"]["spec"] == {"count": 1}
        assert created["spec"] == {"size": 1, "new": "x"}


async def store(api: Api, kind: kinds.Kind, obj: Object) -> None:
    """Replace an object without validation, as an earlier release may have stored it."""
    key = CATALOGUE.of(kind).storage_key("", obj["metadata"]["name"])
    revision = int(obj["metadata"]["resourceVersion"])
    assert (await api.storage.put(key, encoded.dump(obj), expected_revision=revision)).succeeded
    await api.reached()


async def test_a_stored_rule_that_is_now_refused_stays_in_force(api: Api) -> None:
    crd = await define(api)
    url = f"{CRDS}/{crd['metadata']['name']}"
    spec = crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"]
    spec["x-kubernetes-validations"] = [{"rule": "math.abs(self.replicas) < 3"}]
    assert "undeclared reference to 'math'" in (await api.put(url, crd)).json["message"]
    crd["metadata"]["generation"] += 1
    await store(api, kinds.CUSTOM_RESOURCE_DEFINITION, crd)
    assert (await api.patch(url, {"spec": {"names": {"shortNames": ["cron"]}}})).status == 200
    assert (await api.post(CRONTABS, crontab(replicas=3))).status == 422
    assert (await api.post(CRONTABS, crontab(replicas=2))).status == 201


async def test_a_stored_policy_that_is_now_refused_stays_in_force(api: Api) -> None:
    (url, body), binding = bound(policy(rule("secrets"), validations=checks("true")))
    stored = await api.create(url, body)
    stored["spec"] = policy(
        rule("configmaps"), validations=checks("object.metadata.name != string('ba'.reverse())")
    )["spec"]
    refused = await api.patch(f"{url}/p", {"spec": stored["spec"]})
    assert "no matching overload for 'reverse'" in refused.json["message"]
    stored["metadata"]["name"] = "old"
    stored["metadata"]["resourceVersion"] = "0"
    await store(api, kinds.VALIDATING_ADMISSION_POLICY, stored)
    binding[1]["spec"]["policyName"] = "old"
    await api.create(*binding)
    assert (await api.patch(f"{url}/old", {"metadata": {"labels": {"a": "b"}}})).status == 200
    assert (await api.post(CONFIG_MAPS, config_map("ab"))).status == 422
    assert (await api.post(CONFIG_MAPS, config_map("cd"))).status == 201
