"""Scenarios of garbage and namespaces."""

from tests.twin.objects import HOLD, config_map, deployment, meta, owner, pod, thing
from tests.twin.steps import create, delete, linger, release, scenario, wait


@scenario()
def foreground_deletion_waits():
    yield create(
        config_map("top"),
        config_map("middle", owner("ConfigMap/top", blockOwnerDeletion=True)),
        config_map("held", owner("ConfigMap/middle", blockOwnerDeletion=True), finalizers=HOLD),
        config_map("loose", owner("ConfigMap/top"), finalizers=HOLD),
    )
    yield delete("ConfigMap/top", "Foreground")
    yield release("ConfigMap/held")


@scenario()
def dependent_of_several_owners():
    names = "one", "two", "three"
    owners = [owner(f"ConfigMap/{name}") for name in names]
    yield create(*map(config_map, names), config_map("child", *owners))
    yield delete("ConfigMap/one")
    yield delete("ConfigMap/two", "Foreground")
    yield delete("ConfigMap/three", "Orphan")


@scenario()
def owners_that_are_wrong():
    yield create(config_map("top"))
    yield create(
        config_map("stale", owner("ConfigMap/top", uid="another")),
        config_map("unknown", owner("ConfigMap/top", "nowhere.example.com/v1", uid="third")),
        meta(thing("ClusterRole", "$NS"), ownerReferences=[owner("ConfigMap/top")]),
    )
    yield delete("ConfigMap/top")


@scenario()
def owner_named_in_a_wrong_way():
    yield create(deployment(0))
    yield create(
        config_map("no-group", owner("Deployment/web", "v1")),
        config_map("old-version", owner("Deployment/web", "apps/v1beta1")),
        config_map("lower-case", owner("Deployment/web", "apps/v1", kind="deployment")),
        config_map("other-name", owner("Deployment/web", "apps/v1", name="other")),
    )
    yield delete("Deployment/web")


@scenario()
def namespace_held_by_finalizers():
    yield create(config_map("held", finalizers=HOLD), meta(thing("Widget"), finalizers=HOLD))
    yield delete("Namespace/$NS"), wait(15)
    yield create(config_map("late"), may_fail=True)
    yield release("ConfigMap/held"), release("Widget/web"), wait(30)


@scenario()
def namespace_deletes_pods_first():
    yield create(pod("one"), config_map("settings"))
    yield linger(), delete("Namespace/$NS"), wait(15)
    yield linger(False), wait(30)


@scenario()
def token_secret_is_filled_and_removed():
    secret = thing("Secret", type="kubernetes.io/service-account-token")
    yield create(thing("ServiceAccount"))
    yield create(meta(secret, annotations={"kubernetes.io/service-account.name": "web"}))
    yield delete("ServiceAccount/web")


@scenario()
def cluster_roles_aggregate():
    def part(name, *resources):
        rules = [{"apiGroups": [""], "resources": [each], "verbs": ["get"]} for each in resources]
        return meta(thing("ClusterRole", f"$NS-{name}", rules=rules), labels={"into": "$NS"})

    rule = {"clusterRoleSelectors": [{"matchLabels": {"into": "$NS"}}]}
    yield create(thing("ClusterRole", "$NS", aggregationRule=rule))
    yield create(part("b", "pods", "nodes"), part("a", "secrets", "pods"))
    yield delete("ClusterRole/$NS-a"), delete("ClusterRole/$NS-b")
