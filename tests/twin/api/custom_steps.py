"""Random writes to one custom resource, by several managers in two versions, and to its CRD."""

import asyncio
import itertools
from random import Random
from typing import Any

from podling.kube.kinds import Kind
from podling.kube.objects.meta import Object
from podling.kube.patches import manager_entries, merge_patch
from tests.controlplane.apiserver.api import PATIENCE
from tests.controlplane.apiserver.custom_resources.definitions import CRDS
from tests.controlplane.apiserver.custom_resources.widgets import GROUP, Version, Widgets
from tests.twin.api.pair import Pair, other_count
from tests.twin.api.responses import APPLY, MERGE, send

MANAGERS = ("a", "b", "c")
REVISIONS = itertools.count()


class CustomSteps:
    """The life of one object, which begins with a new definition."""

    def __init__(self, pair: Pair, widgets: Widgets, name: str, rng: Random) -> None:
        self._pair, self._widgets, self._name, self._rng = pair, widgets, name, rng
        self._crd = f"{CRDS}/{widgets.plural}.{GROUP}"

    async def run(self, count: int) -> None:
        weights = {
            self._apply: 10, self._patch: 4, self._put: 4, self._create: 1, self._status: 4,
            self._scale: 2, self._delete: 0.5, self._forget_managers: 0.3, self._redefine: 2,
            self._migrate: 0.5,
        }  # fmt: skip
        await self._define()
        for step in self._rng.choices(list(weights), list(weights.values()), k=count):
            await step()

    def _version(self) -> str:
        served = [name for name, version in self._widgets.versions.items() if version.served]
        return self._rng.choice(served)

    def _url(self, version: str) -> str:
        return f"{self._widgets.url(version)}/{self._name}"

    def _query(self, *, applies: bool = False) -> str:
        force = "&force=true" * (applies and self._rng.random() < 0.5)
        dry_run = "&dryRun=All" * (self._rng.random() < 0.05)
        return f"fieldManager={self._rng.choice(MANAGERS)}{force}{dry_run}"

    def _some(self, share: float = 0.5, **fields: Any) -> Object:
        return {name: value for name, value in fields.items() if self._rng.random() < share}

    def _text(self) -> str:
        return self._rng.choice("xy")

    def _items(self, **fields: Any) -> list[Object]:
        names = self._rng.sample("pqr", self._rng.randint(1, 2))
        return [{"name": name, **self._some(**fields)} for name in names]

    def _fields(self, version: str, *, removes: bool = False) -> Object:
        """Return some fields of an object; with `removes`, as a merge patch."""
        text, rng = self._text, self._rng
        spec = self._some(
            0.3,
            old=text(),
            k=text(),
            count=rng.randint(0, 2),
            mode=text(),
            nested=self._some(a=text(), b=text()),
            ports=self._items(port=rng.randint(1, 2), note=text()),
            tags=rng.sample("pqr", rng.randint(1, 2)),
            limits=self._some(p=text(), q=text()),
            steps=[self._some(a=text())],
            free=self._some(p=text(), q=self._some(r=text(), s=[text()])),
        )
        if self._widgets.versions[version].has_extra:
            spec |= self._some(0.1, extra=text())
        metadata = self._some(0.2, labels={text(): text()}, finalizers=[f"example.com/{text()}"])
        if removes:
            spec |= dict.fromkeys(self._some(0.3, **spec))
            metadata |= self._some(0.3, finalizers=None)
        fields = {"metadata": metadata, "spec": self._widgets.named(version, spec)}
        return fields | self._some(0.1, status=self._status_fields())

    def _status_fields(self) -> Object:
        return self._some(phase=self._text(), count=1, checks=self._items(note=self._text()))

    async def _apply(self) -> None:
        version = self._version()
        body = self._widgets.widget(version, self._name, **self._fields(version))
        url = f"{self._url(version)}?{self._query(applies=True)}"
        await self._pair.send("PATCH", url, body, APPLY)

    async def _create(self) -> None:
        version = self._version()
        body = self._widgets.widget(version, self._name, **self._fields(version))
        await self._pair.send("POST", f"{self._widgets.url(version)}?{self._query()}", body)

    async def _patch(self) -> None:
        version = self._version()
        patch = self._fields(version, removes=True)
        await self._pair.send("PATCH", f"{self._url(version)}?{self._query()}", patch, MERGE)

    async def _put(self) -> None:
        version = self._version()
        patch = self._some(0.6, **self._fields(version, removes=True))
        await self._update(self._url(version), patch)

    async def _update(self, url: str, patch: Object) -> None:
        await self._pair.update(url, lambda obj: merge_patch.apply(obj, patch), self._query())

    async def _status(self) -> None:
        version = self._version()
        given = {"status": self._status_fields()}
        applied = self._widgets.widget(version, self._name, **given)
        # In Kubernetes 1.34, a first apply to the status gives the metadata a manager.
        is_tracked = manager_entries.of(self._pair.watched)
        await self._write(f"{self._url(version)}/status", given, applied if is_tracked else None)

    async def _scale(self) -> None:
        spec = (self._pair.watched or {}).get("spec", {})
        given = {"spec": {"replicas": other_count(self._rng, spec.get("count", spec.get("size")))}}
        # Kubernetes 1.34 fails to apply the Scale of a custom resource.
        await self._write(f"{self._url(self._version())}/scale", given)

    async def _write(self, url: str, patch: Object, applied: Object | None = None) -> None:
        """Write a subresource by a PUT, a merge patch or an apply."""
        match self._rng.choice(("put", "patch", "apply") if applied else ("put", "patch")):
            case "put":
                await self._update(url, patch)
            case "patch":
                await self._pair.send("PATCH", f"{url}?{self._query()}", patch, MERGE)
            case _:
                await self._pair.send("PATCH", f"{url}?{self._query(applies=True)}", applied, APPLY)

    async def _delete(self) -> None:
        await self._pair.send("DELETE", self._url(self._version()))

    async def _forget_managers(self) -> None:
        patch = {"metadata": {"managedFields": [{}]}}
        await self._pair.send("PATCH", self._url(self._version()), patch, MERGE)

    async def _redefine(self) -> None:
        widgets, rng = self._widgets, self._rng
        name = rng.choice(("v1", "v2"))
        version = widgets.versions.setdefault(name, Version())
        match rng.choice(("storage", "storage", "served", "default", "extra", "atomic")):
            case "storage":
                widgets.storage, version.served = name, True
            case "served":
                version.served = name == widgets.storage or not version.served
            case "default":
                version.default = rng.choice((None, "x", "y"))
            case "extra":
                version.has_extra = not version.has_extra
                version.extra_default = rng.choice((None, "x"))
            case _:
                version.is_atomic = not version.is_atomic
        await self._define()

    async def _migrate(self) -> None:
        """Trim `storedVersions`, perhaps too early. Or else rewrite first, and drop a version."""
        widgets, is_careful = self._widgets, self._rng.random() < 0.7
        if is_careful:
            await self._pair.update(self._url(widgets.storage), lambda obj: obj)
        patch = {"status": {"storedVersions": [widgets.storage]}}
        self._pair.history.append(f"trim storedVersions to {widgets.storage}")
        for side in self._pair.sides:
            assert (await send(side, "PATCH", f"{self._crd}/status", patch, MERGE)).status == 200
        if is_careful and self._rng.random() < 0.5:
            widgets.versions = {widgets.storage: widgets.versions[widgets.storage]}
            await self._define()

    async def _define(self) -> None:
        """Write the definition, and wait until its warning shows that both servers use it."""
        pair, widgets, marker = self._pair, self._widgets, f"revision {next(REVISIONS)}"
        await pair.unwatch()
        pair.history.append(f"define: {widgets.storage} is stored, {widgets.versions}")
        crd = widgets.definition(deprecated=True, deprecationWarning=marker)
        for side in pair.sides:
            written = await send(side, "PATCH", f"{self._crd}?fieldManager=test", crd, APPLY)
            assert written.status in (200, 201), written.body
            url = widgets.url(widgets.storage)
            async with asyncio.timeout(PATIENCE):
                while marker not in (await send(side, "GET", url)).warnings:
                    pass
        kind = Kind(
            GROUP, self._version(), crd["spec"]["names"]["kind"], widgets.plural, namespaced=True
        )
        await pair.watch(kind, self._name)
