"""The rights of a project user, and how they expire or are revoked."""

import re
from pathlib import Path

import orjson
import pytest

from podling.cluster.errors import LauncherError
from podling.controlplane.apiserver.admission.plugins.project_users import ProjectWrites
from podling.deploy import own_objects
from podling.deploy.users import accounts, rights
from podling.deploy.users.rights import ProjectUser
from podling.kube import kinds
from podling.kube.objects import meta, project_code, project_labels, project_users
from podling.kube.objects.errors import Forbidden, Invalid, Unauthorized
from podling.node import container_notes
from podling.node.kubelet.registration.node_object import ISOLATION_LABEL
from tests.controlplane.apiserver.admission.project_limits.made import deployment, template_of
from tests.podling.deploy.users.granted import CI, HOUR, granted, signed_in


async def may(client, verb, resource, namespace="shop", group=""):
    resource, _, part = resource.partition("/")
    asked = {"verb": verb, "group": group, "resource": resource, "subresource": part}
    review = {"spec": {"resourceAttributes": asked | {"namespace": namespace}}}
    path = "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews"
    answer = await client.raw("POST", path, body=orjson.dumps(review))
    return orjson.loads(answer.body)["status"]["allowed"]


async def expiries(client):
    found = await accounts.listed(client)
    return {user: meta.annotations(each)[rights.EXPIRES] for user, each in found.items()}


async def test_a_read_only_user_may_read_logs_and_no_object():
    async with granted() as it:
        await it.grant(ProjectUser("shop", "bob"), is_read_only=True)
        assert await may(it.ci, "get", "pods/log")
        assert not await may(it.ci, "get", "pods/log", "blog")
        for rule in rights.role(CI)["rules"]:
            for resource in set(rule["resources"]) - {"pods/log"}:
                for verb in rule["verbs"]:
                    assert not await may(it.ci, verb, resource, group=rule["apiGroups"][0])


async def test_a_new_kubeconfig_never_changes_the_rights_of_a_user_s_earlier_ones():
    async with granted() as it:
        bob = ProjectUser("shop", "bob")
        with pytest.raises(LauncherError, match="ci can deploy"):
            await it.grant(is_read_only=True)
        await it.grant(bob, is_read_only=True)
        with pytest.raises(LauncherError, match="bob is read-only"):
            await it.grant(bob)
        assert not await may(it.ci, "list", "secrets")
        await accounts.revoke(it.admin, bob)
        await it.grant(bob)
        assert await may(it.ci, "list", "secrets")


async def test_a_project_user_has_only_deploy_rights_in_the_project_s_namespace():
    async with granted() as it:
        stored = await it.ci.get(kinds.NAMESPACE, "shop")
        assert own_objects.is_own(stored, "shop")
        account = await it.admin.get(kinds.SERVICE_ACCOUNT, "shop.ci", project_users.NAMESPACE)
        assert [each["uid"] for each in meta.owner_references(account)] == [meta.uid(stored)]
        for verb in project_code.VERBS:
            assert await may(it.ci, verb, project_code.RESOURCE, group=project_code.GROUP)
            assert not await may(it.ci, verb, project_code.RESOURCE, "blog", project_code.GROUP)
        assert await may(it.ci, "get", "pods/log") and await may(it.ci, "create", "pods/exec")
        assert await may(it.ci, "create", "pods/portforward")
        assert await may(it.ci, "patch", "deployments/scale", group="apps")
        assert await may(it.ci, "list", "pods", group="metrics.k8s.io")
        for namespace in ("", "default", "kube-system", project_users.NAMESPACE):
            assert not await may(it.ci, "list", "secrets", namespace)
        with pytest.raises(Forbidden):
            await it.ci.patch(kinds.NAMESPACE, "shop", {"metadata": {"labels": {"a": "b"}}})
        for group, resources in {
            "": "pods pods/ephemeralcontainers pods/status services/status "
            "services/proxy endpoints serviceaccounts serviceaccounts/token resourcequotas",
            "apps": "replicasets statefulsets daemonsets",
            "discovery.k8s.io": "endpointslices",
            "rbac.authorization.k8s.io": "roles rolebindings",
        }.items():
            for resource in resources.split():
                for verb in ("create", "patch"):
                    assert not await may(it.ci, verb, resource, group=group), resource


def test_admission_checks_each_writable_kind_that_could_affect_other_namespaces():
    rules = rights.role(CI)["rules"]
    written = {name for each in rules if "patch" in each["verbs"] for name in each["resources"]}
    harmless = {"deployments/scale", "leases", "networkpolicies", "poddisruptionbudgets"}
    assert written - harmless == {each.plural for each in ProjectWrites.applies_to}


def test_the_node_and_the_deploy_code_use_the_same_isolation_label_and_annotations():
    assert rights.ISOLATION == ISOLATION_LABEL
    assert container_notes.CONFINED == project_users.CONFINED
    assert container_notes.WHERE_POSSIBLE == project_users.WHERE_POSSIBLE


async def test_each_token_expires_at_its_own_time():
    async with granted() as it:
        first = it.token
        longest, expiry = await it.grant(seconds=3 * HOUR), it.expiry
        await it.grant(seconds=2 * HOUR)
        assert await expiries(it.admin) == {CI: expiry} == {CI: "2027-01-15T11:00:00Z"}
        it.now += HOUR - 1
        await signed_in(it.server, first)
        it.now += 1
        with pytest.raises(Unauthorized):
            await signed_in(it.server, first)
        await signed_in(it.server, longest)


async def test_revoking_a_project_user_invalidates_their_tokens_even_if_the_user_is_created_again():
    async with granted() as it:
        jane = ProjectUser("shop", "jane")
        ended, kept = [it.token, await it.grant()], await it.grant(jane)
        await accounts.revoke(it.admin, CI)
        assert [*await expiries(it.admin)] == [jane]
        for kind in (kinds.ROLE, kinds.ROLE_BINDING):
            assert [*map(meta.name, (await it.admin.list(kind, "shop")).items)] == [jane.role]
        with pytest.raises(LauncherError, match="shop has no user ci"):
            await accounts.revoke(it.admin, CI)
        await it.grant()
        await it.server.core.access.catch_up()
        for token in ended:
            with pytest.raises(Unauthorized):
                await signed_in(it.server, token)
        await (await signed_in(it.server, kept)).list(kinds.POD, "shop")


async def test_a_project_user_stored_in_format_1_is_still_listed_and_restricted():
    async with granted() as it:
        stored = orjson.loads((Path(__file__).parent / "user_version_1.json").read_bytes())
        for each in stored:
            await it.admin.create(own_objects.kind_of(each), each)
        old = ProjectUser("shop", "old")
        assert (await expiries(it.admin))[old] == "2027-04-08T16:19:16Z"
        issued = await it.admin.create_subresource(
            kinds.SERVICE_ACCOUNT, "shop.old", "token", {"spec": {}}, "podling-users"
        )
        client = await signed_in(it.server, issued["status"]["token"])
        with pytest.raises(Invalid):
            await client.create(kinds.DEPLOYMENT, deployment(hostPID=True))
        made = await client.create(kinds.DEPLOYMENT, deployment())
        assert meta.annotations(template_of(made))["podling.io/confined"] == "where-possible"
        await accounts.revoke(it.admin, old)
        assert len((await it.admin.list(kinds.ROLE_BINDING, "shop")).items) == 1


async def test_no_project_user_is_created_for_a_foreign_namespace_or_on_nodes_without_isolation():
    async with granted() as it:
        await it.admin.create(kinds.NAMESPACE, {"metadata": {"name": "vault"}})
        await it.admin.create(kinds.NAMESPACE, project_labels.namespace("old"))
        await it.admin.delete(kinds.NAMESPACE, "old")
        for project, name, problem in [
            *((each, "ci", "belongs to the cluster") for each in ("default", "kube-system")),
            (project_users.NAMESPACE, "ci", "belongs to the cluster"),
            ("vault", "ci", "was not made by `podling deploy`"),
            ("old", "ci", "is being deleted"),
            ("a.b", "ci", "--project must be"),
            ("blog", "C:I", "--user must be"),
        ]:
            with pytest.raises(LauncherError, match=re.escape(problem)):
                await it.grant(ProjectUser(project, name))
        for name, level in (("a", "sandboxed"), ("b", "process")):
            node = {"metadata": {"name": name, "labels": {ISOLATION_LABEL: level}}}
            await it.admin.create(kinds.NODE, node)
        with pytest.raises(LauncherError, match="pods on b have no namespaces"):
            await it.grant(ProjectUser("blog", "ci"))
        assert [*await expiries(it.admin)] == [CI]

        await it.grant(needs_isolation=False)
        await it.server.core.access.catch_up()
        made = await it.ci.create(kinds.DEPLOYMENT, deployment())
        assert meta.annotations(template_of(made))[project_users.CONFINED] == "where-possible"
