"""Scenarios for garbage collection, namespaces with quotas, and credentials."""

import asyncio
import base64

from podling.kube import kinds
from podling.kube.kinds import CONFIG_MAP, POD, REPLICA_SET, REPLICATION_CONTROLLER, Kind
from podling.kube.objects import meta
from podling.tools.simulate.cluster import credentials
from podling.tools.simulate.cluster.faults import LAG
from podling.tools.simulate.cluster.scenarios import specs
from podling.tools.simulate.cluster.user import User
from podling.tools.simulate.cluster.world import FINISHED_PODS_KEPT

WIDGET = Kind("example.com", "v1", "Widget", "widgets", namespaced=True)
WIDGETS = {
    "group": WIDGET.group,
    "scope": "Namespaced",
    "names": {"kind": WIDGET.kind, "plural": WIDGET.plural},
    "versions": [
        {
            "name": "v1",
            "served": True,
            "storage": True,
            "schema": {"openAPIV3Schema": {"type": "object"}},
        }
    ],
}


async def garbage(user: User) -> None:
    """Check that dependents are orphaned, adopted and deleted, including those of a custom
    resource.
    """
    old = {"replicas": 2, "template": specs.template("web")}
    await user.create(REPLICATION_CONTROLLER, "web", old)
    await user.until_status(REPLICATION_CONTROLLER, "web", readyReplicas=2)
    with user.always("both pods run", lambda: len(user.ready("web")) == 2):
        await user.delete(REPLICATION_CONTROLLER, "web", "Orphan")
        await asyncio.sleep(LAG)  # as upstream, only pods that were seen as orphans are adopted
        await user.create(REPLICA_SET, "web", specs.workload("web", replicas=2))
        await user.until_status(REPLICA_SET, "web", readyReplicas=2)
    await asyncio.sleep(LAG)  # likewise, the collector waits only for dependents that it has seen
    with user.always(
        "the owner outlives its pods", lambda: user.state.of(REPLICA_SET) or not user.ready("web")
    ):
        await user.delete(REPLICA_SET, "web", "Foreground")
    definitions, name = kinds.CUSTOM_RESOURCE_DEFINITION, f"{WIDGET.plural}.{WIDGET.group}"
    await user.create(definitions, name, WIDGETS)
    await user.until_condition(definitions, name, "Established")
    owner = await user.create(WIDGET, "link-0")
    for number, kind in enumerate((CONFIG_MAP, WIDGET, CONFIG_MAP), 1):
        owned = {"ownerReferences": [meta.controller_reference(owner)]}
        owner = await user.create(kind, f"link-{number}", metadata=owned)
    migrations, resource = (
        kinds.STORAGE_VERSION_MIGRATION,
        {"group": WIDGET.group, "resource": WIDGET.plural},
    )
    await user.create(migrations, "widgets", {"resource": resource})
    await user.until_condition(migrations, "widgets", "Succeeded")
    await user.delete(WIDGET, "link-0")
    await user.until_count(CONFIG_MAP, "link", 0)
    for _ in range(FINISHED_PODS_KEPT + 2):
        pod = await user.create(
            POD, "", specs.pod(schedulerName="none"), metadata={"generateName": "done-"}
        )
        await user.client.update(POD, pod | {"status": {"phase": "Succeeded"}}, "status")
    await user.until_count(POD, "done", FINISHED_PODS_KEPT)


async def namespaces(user: User) -> None:
    """Check that a quota is never exceeded and that deleting a namespace deletes its content."""
    await user.create(kinds.RESOURCE_QUOTA, "limit", {"hard": {"pods": "3"}})
    await user.until_status(kinds.RESOURCE_QUOTA, "limit", used={"pods": "0"})
    with user.always("the quota holds", lambda: len(user.ready("web")) <= 3):
        await user.create(REPLICA_SET, "web", specs.workload("web", replicas=5))
        await user.until_status(REPLICA_SET, "web", readyReplicas=3)
        await user.change(REPLICA_SET, "web", replicas=1)
        await user.until_status(kinds.RESOURCE_QUOTA, "limit", used={"pods": "1"})
    team, ports = {"namespace": "team"}, [{"port": 80}]
    await user.create(kinds.NAMESPACE, "team")
    await user.create(kinds.DEPLOYMENT, "app", specs.workload("app", replicas=2), metadata=team)
    await user.create(kinds.SERVICE_CIDR, "more", {"cidrs": ["10.200.0.0/24"]})
    await user.until_condition(kinds.SERVICE_CIDR, "more", "Ready")
    added = {"ports": ports, "clusterIP": "10.200.0.7"}
    await user.create(kinds.SERVICE, "outside", added, metadata=team)
    subsets = [{"addresses": [{"ip": "192.0.2.1"}], "ports": ports}]
    await user.create(kinds.ENDPOINTS, "outside", subsets=subsets, metadata=team)
    await user.until_count(kinds.ENDPOINT_SLICE, "outside", 1)
    await user.until("the team's pods run", lambda: len(user.ready("app")) == 2)
    await user.delete(kinds.NAMESPACE, "team")
    await user.delete(kinds.SERVICE_CIDR, "more")


async def identity(user: User) -> None:
    """Issue a token, sign a certificate, aggregate a role and have `cluster-info` restored."""
    account = {"annotations": {"kubernetes.io/service-account.name": "robot"}}
    await user.create(kinds.SERVICE_ACCOUNT, "robot")
    await user.create(
        kinds.SECRET, "robot", type="kubernetes.io/service-account-token", metadata=account
    )
    requests = kinds.CERTIFICATE_SIGNING_REQUEST
    spec = {
        "request": base64.b64encode(credentials.signing_request("alice")).decode(),
        "signerName": "kubernetes.io/kube-apiserver-client",
        "usages": ["client auth"],
    }
    approved = {"status": {"conditions": [{"type": "Approved", "status": "True"}]}}
    request = await user.create(requests, "alice", spec)
    await user.client.update(requests, request | approved, "approval")
    rule = {"apiGroups": [WIDGET.group], "resources": [WIDGET.plural], "verbs": ["get"]}
    viewed = {"labels": {"rbac.authorization.k8s.io/aggregate-to-view": "true"}}
    await user.create(kinds.CLUSTER_ROLE, "widgets", rules=[rule], metadata=viewed)
    await user.client.delete(CONFIG_MAP, "cluster-info", "kube-public")
    get = user.state.get
    await user.until("there is a token", lambda: get(kinds.SECRET, "robot").get("data"))
    await user.until("it is signed", lambda: get(requests, "alice")["status"].get("certificate"))
    await user.until("it is aggregated", lambda: rule in get(kinds.CLUSTER_ROLE, "admin")["rules"])
    await user.until_count(CONFIG_MAP, "cluster-info", 1)
