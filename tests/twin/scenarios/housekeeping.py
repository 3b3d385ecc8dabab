"""Scenarios of garbage and namespaces."""

from tests.twin.objects import (
    HOLD,
    budget,
    claim,
    config_map,
    deployment,
    meta,
    nodes,
    owner,
    pod,
    service,
    taint,
    thing,
)
from tests.twin.steps import (
    annotate,
    change,
    create,
    delete,
    evict,
    linger,
    patch,
    relabel,
    release,
    scenario,
    silence,
    wait,
)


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


@scenario()
def owners_in_a_cycle():
    yield create(
        config_map("one"),
        config_map("two", owner("ConfigMap/one", blockOwnerDeletion=True), finalizers=HOLD),
    )
    yield patch(
        "ConfigMap/one",
        metadata={"ownerReferences": [owner("ConfigMap/two", blockOwnerDeletion=True)]},
    )
    yield delete("ConfigMap/one", "Foreground")
    yield release("ConfigMap/two")


@scenario()
def deletion_changes_its_policy():
    yield create(
        config_map("top"),
        config_map("held", owner("ConfigMap/top", blockOwnerDeletion=True), finalizers=HOLD),
    )
    yield delete("ConfigMap/top", "Foreground")
    yield delete("ConfigMap/top", "Orphan")


@scenario()
def owners_of_other_kinds():
    yield wait(35), create(thing("Widget"), thing("ClusterRole", "$NS"))
    yield create(
        config_map("custom", owner("Widget/web", "example.com/v1")),
        config_map("wide", owner("ClusterRole/$NS", "rbac.authorization.k8s.io/v1")),
        config_map("leaf", owner("ConfigMap/wide")),
    )
    yield patch("ConfigMap/wide", metadata={"finalizers": ["orphan"]})
    yield delete("Widget/web", "Foreground"), delete("ClusterRole/$NS")


@scenario()
def namespace_contents_are_repaired():
    yield delete("ServiceAccount/default"), annotate("ConfigMap/kube-root-ca.crt", None)
    yield patch("ConfigMap/kube-root-ca.crt", data={"more": "x"})
    yield delete("ConfigMap/kube-root-ca.crt")


@scenario()
def namespace_with_a_finalizer_of_its_own():
    yield patch("Namespace/$NS", metadata={"finalizers": HOLD}), create(service(), claim())
    yield delete("Namespace/$NS"), wait(25)
    yield delete("Namespace/$NS")
    yield release("Namespace/$NS")


@scenario()
def namespace_with_a_held_pod():
    yield create(meta(pod("one"), finalizers=HOLD), config_map("settings"))
    yield delete("Namespace/$NS"), wait(30)
    yield release("Pod/one"), wait(25)


def _token(name, account="web", **fields):
    secret = thing("Secret", name, type="kubernetes.io/service-account-token", **fields)
    return meta(secret, annotations={"kubernetes.io/service-account.name": account})


@scenario()
def token_secrets_that_are_unusual():
    yield create(thing("ServiceAccount", secrets=[{"name": "listed"}, {"name": "other"}]))
    yield create(
        _token("listed"), _token("stray", "absent"), _token("own", data={"namespace": "eA=="})
    )
    yield patch("Secret/own", data={"token": None}), delete("Secret/listed")


@scenario()
def pod_without_a_node_is_deleted():
    yield create(meta(pod("one", nodeSelector={"disk": "none"}), finalizers=HOLD))
    yield delete("Pod/one"), wait(22)
    yield release("Pod/one")


@scenario()
def evictions_of_pods_in_every_state():
    pods = (
        pod("done", image="exit:0"),
        pod("pending", image="missing:1"),
        pod("unready", image="unready:1"),
        pod("ready"),
    )
    yield create(*(meta(each, finalizers=HOLD) for each in pods))
    yield create(budget(minAvailable=2))
    yield linger(), evict("done"), evict("pending"), evict("unready"), evict("absent")
    yield change("PodDisruptionBudget/web", unhealthyPodEvictionPolicy="AlwaysAllow")
    yield evict("unready"), evict("ready")


def _conditions(name, **statuses):
    listed = [{"type": type_, "status": status} for type_, status in statuses.items()]
    return patch(f"Node/{name}/status", status={"conditions": listed})


@scenario(nodes=nodes("ab"), placement=True)
def node_conditions_become_taints():
    brief = [{"operator": "Exists", "effect": "NoExecute", "tolerationSeconds": 1}]
    yield create(pod("one", nodeName="node-a"), pod("brief", nodeName="node-a", tolerations=brief))
    yield (
        _conditions("node-a", Ready="True", DiskPressure="True"),
        relabel("Node/node-b", **{"kubernetes.io/os": "linux"}),
    )
    yield linger(), _conditions("node-a", Ready="Unknown"), wait(14)
    yield _conditions("node-a", Ready="False"), wait(7)
    yield _conditions("node-a", Ready="True"), wait(7)


@scenario(nodes=nodes("ab"), placement=True)
def node_is_out_of_service():
    yield create(
        meta(pod("one", nodeName="node-a"), finalizers=HOLD), pod("two", nodeName="node-a")
    )
    yield (
        linger(),
        change("Node/node-a", taints=[taint("NoExecute", "node.kubernetes.io/out-of-service")]),
    )
    yield _conditions("node-a", Ready="False"), wait(24)
    yield release("Pod/one")


@scenario(nodes=nodes("a"))
def taint_meets_pods_in_every_state():
    patient = taint("NoExecute", tolerationSeconds=600)
    yield create(
        pod("done", image="exit:0"),
        pod("ending"),
        pod("patient", tolerations=[patient]),
        pod("twice", tolerations=[{"operator": "Exists"}, patient | {"tolerationSeconds": 0}]),
    )
    yield linger(), delete("Pod/ending")
    yield change("Node/node-a", taints=[taint("NoExecute")])
    yield evict("ending")
    yield change("Node/node-a", taints=None)


@scenario()
def foreground_deletions_that_never_end():
    yield create(config_map("top"), config_map("self"))
    yield create(
        meta(
            thing("ClusterRole", "$NS"),
            ownerReferences=[owner("ConfigMap/top", blockOwnerDeletion=True)],
        )
    )
    yield patch(
        "ConfigMap/self",
        metadata={"ownerReferences": [owner("ConfigMap/self", blockOwnerDeletion=True)]},
    )
    yield delete("ConfigMap/top", "Foreground"), delete("ConfigMap/self", "Foreground")


@scenario(nodes=nodes("a"))
def node_that_has_never_reported():
    yield create(thing("Node", "node-z"))
    yield create(pod("one", requests={"cpu": "9"}))


@scenario()
def dependent_comes_during_a_foreground_deletion():
    top = owner("ConfigMap/top", blockOwnerDeletion=True)
    yield create(config_map("top"), config_map("held", top, finalizers=HOLD))
    yield delete("ConfigMap/top", "Foreground")
    yield create(config_map("late", top))
    yield release("ConfigMap/held")


@scenario()
def cluster_role_selects_nothing():
    def role(name, **fields):
        rules = [{"nonResourceURLs": [f"/{name}"], "verbs": ["get"]}]
        return thing("ClusterRole", f"$NS-{name}", rules=rules, **fields)

    selectors = [{"matchLabels": {"into": "$NS"}}]
    yield create(role("whole", aggregationRule={"clusterRoleSelectors": selectors}))
    yield create(meta(role("part"), labels={"into": "$NS"}))
    yield delete("ClusterRole/$NS-part")


@scenario(nodes=nodes("ab"), placement=True)
def node_falls_silent():
    brief = {"operator": "Exists", "effect": "NoExecute", "tolerationSeconds": 2}
    yield create(
        service(),
        pod("ready", nodeName="node-a"),
        pod("unready", image="unready:1", nodeName="node-a"),
        pod("impatient", nodeName="node-a", tolerations=[brief]),
    )
    yield silence("node-a"), wait(6)
