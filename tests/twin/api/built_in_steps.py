"""Random lives of objects of the built-in kinds, from their creation to their removal."""

from random import Random
from typing import Any

from podling.kube import kinds
from podling.kube.kinds import Kind
from podling.kube.objects import conditions, meta
from podling.kube.objects.meta import Object
from podling.kube.patches import merge_patch
from tests.controlplane.apiserver.custom_resources.definitions import definition
from tests.controlplane.apiserver.smallest import smallest
from tests.twin.api.pair import Pair, other_count
from tests.twin.api.responses import APPLY, MERGE

SPECIAL = (kinds.POD,) * 6 + (kinds.NAMESPACE, kinds.CUSTOM_RESOURCE_DEFINITION) * 2
"""The kinds that have a deletion of their own, each as often as it is chosen."""
SCALED = (kinds.DEPLOYMENT, kinds.REPLICA_SET, kinds.STATEFUL_SET, kinds.REPLICATION_CONTROLLER)
OTHERS = (
    kinds.CONFIG_MAP, kinds.SECRET, kinds.SERVICE, kinds.SERVICE_ACCOUNT, kinds.EVENT, kinds.NODE,
    kinds.PERSISTENT_VOLUME, kinds.PERSISTENT_VOLUME_CLAIM, kinds.JOB, kinds.CRON_JOB,
    kinds.DAEMON_SET, kinds.LEASE, kinds.POD_DISRUPTION_BUDGET, kinds.RESOURCE_QUOTA,
    kinds.STORAGE_CLASS, kinds.ROLE, kinds.NETWORK_POLICY, kinds.PRIORITY_CLASS,
)  # fmt: skip
KINDS = SPECIAL + SCALED + OTHERS


class BuiltInSteps:
    """The life of one object."""

    def __init__(self, pair: Pair, kind: Kind, name: str, rng: Random) -> None:
        self._pair, self._kind, self._rng = pair, kind, rng
        self._first = self._new(name)
        self._name = meta.name(self._first)
        self._collection = kind.path("default")
        self._url = f"{self._collection}/{self._name}"

    def _new(self, name: str) -> Object:
        if self._kind == kinds.CUSTOM_RESOURCE_DEFINITION:
            return definition(plural=f"{name}s", shortNames=[])
        obj = smallest(self._kind, name)
        # Upstream would store the default labels of a Job only with the first update.
        obj["metadata"]["labels"] = {"app": "a"}
        if self._kind == kinds.POD:
            obj["spec"]["schedulerName"] = "nobody"
            obj["spec"] |= self._some(nodeName="n", terminationGracePeriodSeconds=self._grace())
        return obj

    async def run(self, count: int) -> None:
        pair = self._pair
        steps = [self._put, self._patch, self._apply, self._delete, self._delete]
        if self._kind == kinds.POD:
            steps += [self._finish, self._evict, self._bind]
        if self._kind == kinds.NAMESPACE:
            steps += [self._finalize]
        elif self._kind != kinds.CUSTOM_RESOURCE_DEFINITION:  # Upstream would leave their objects.
            steps += [self._delete_collection]
        if self._kind in SCALED:
            steps += [self._scale] * 4
        pair.is_settled = _is_settled
        await pair.watch(self._kind, self._name)
        for step in self._rng.choices(steps, k=count):
            await (step if pair.watched else self._create)()

    def _some(self, **fields: Any) -> Object:
        return {name: value for name, value in fields.items() if self._rng.random() < 0.5}

    def _grace(self) -> int:
        # The periods are long, so that none of them ends during the test.
        return self._rng.choice((0, 0, 1000, 2000, 3000))

    def _metadata(self) -> Object:
        finalizers = self._rng.sample(("example.com/x", "example.com/y"), self._rng.randint(0, 1))
        return self._some(labels={"x": self._rng.choice("xy")}, finalizers=finalizers)

    def _query(self) -> str:
        dry_run = "&dryRun=All" * (self._rng.random() < 0.1 and self._kind != kinds.SERVICE)
        return f"fieldManager={self._rng.choice('ab')}{dry_run}"

    def _options(self) -> Object:
        policy = self._rng.choice(("Background", "Background", "Foreground", "Orphan"))
        options = self._some(gracePeriodSeconds=self._grace(), propagationPolicy=policy)
        # Upstream answers with an empty object if a dry run takes the last finalizer away.
        if policy != "Background" and self._rng.random() < 0.2:
            options["dryRun"] = ["All"]
        return options

    async def _create(self) -> None:
        body = merge_patch.apply(self._first, {"metadata": self._metadata()})
        await self._pair.send("POST", f"{self._collection}?{self._query()}", body)
        if self._kind == kinds.PERSISTENT_VOLUME_CLAIM:
            # Upstream stores the default phase only with the first update, even an empty one.
            await self._pair.send("PATCH", self._url, {"metadata": {"labels": {"y": "y"}}}, MERGE)

    async def _put(self) -> None:
        patch = self._some(metadata=self._metadata())
        await self._pair.update(self._url, lambda obj: merge_patch.apply(obj, patch), self._query())

    async def _patch(self) -> None:
        patch = {"metadata": self._metadata()}
        await self._pair.send("PATCH", f"{self._url}?{self._query()}", patch, MERGE)

    async def _apply(self) -> None:
        body = {"apiVersion": self._kind.api_version, "kind": self._kind.kind}
        body["metadata"] = {"name": self._name, **self._metadata()}
        await self._pair.send("PATCH", f"{self._url}?{self._query()}", body, APPLY)

    async def _delete(self) -> None:
        await self._pair.send("DELETE", self._url, self._options())

    async def _delete_collection(self) -> None:
        url = f"{self._collection}?fieldSelector=metadata.name={self._name}"
        await self._pair.send("DELETE", url, self._options())

    async def _finish(self) -> None:
        patch = {"status": {"phase": self._rng.choice(("Running", "Succeeded", "Failed"))}}
        await self._pair.send("PATCH", f"{self._url}/status?{self._query()}", patch, MERGE)

    async def _evict(self) -> None:
        body = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": self._name}}
        body["deleteOptions"] = self._options()
        await self._pair.send("POST", f"{self._url}/eviction", body)

    async def _bind(self) -> None:
        body = {"metadata": {"name": self._name}, "target": {"name": "n"}}
        await self._pair.send("POST", f"{self._url}/binding", body)

    async def _finalize(self) -> None:
        await self._pair.update(f"{self._url}/finalize", lambda obj: obj | {"spec": {}})

    async def _scale(self) -> None:
        url = f"{self._url}/scale"
        given = {
            "spec": {"replicas": other_count(self._rng, self._pair.watched["spec"]["replicas"])}
        }
        match self._rng.choice(("put", "patch", "apply")):
            case "put":
                await self._pair.update(url, lambda obj: obj | given, self._query())
            case "patch":
                await self._pair.send("PATCH", f"{url}?{self._query()}", given, MERGE)
            case _:
                body = {"apiVersion": "autoscaling/v1", "kind": "Scale", **given}
                body["metadata"] = {"name": self._name}
                force = self._rng.choice(("true", "false"))
                await self._pair.send("PATCH", f"{url}?{self._query()}&force={force}", body, APPLY)


def _is_settled(obj: Object) -> bool:
    """Whether the controllers inside the API server are done with an object."""
    if obj["kind"] != kinds.CUSTOM_RESOURCE_DEFINITION.kind:
        return True
    is_emptied = not any(name.endswith("apiextensions.k8s.io") for name in meta.finalizers(obj))
    return is_emptied and conditions.status_of(obj, "Established") == conditions.TRUE
