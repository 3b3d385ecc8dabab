"""Keeps a tree up to date with the cluster."""

import asyncio
import contextlib
from collections.abc import Callable
from functools import partial
from http import HTTPStatus
from typing import Final

from podling.diagnosis import owner_summary
from podling.kube import kinds
from podling.kube.client import discovery
from podling.kube.client.transport import TransportError
from podling.kube.control.informer import Informer, InformerFactory
from podling.kube.kinds import Kind
from podling.kube.objects.errors import ApiError
from podling.kube.objects.meta import Object
from podling.tools.ui.probing import probe
from podling.tools.ui.session import Session
from podling.tools.ui.views.workloads.tree import Tree, item_of

WORKLOADS: Final = (
    kinds.DEPLOYMENT,
    kinds.REPLICA_SET,
    kinds.STATEFUL_SET,
    kinds.DAEMON_SET,
    kinds.JOB,
    kinds.CRON_JOB,
    kinds.REPLICATION_CONTROLLER,
    kinds.POD,
)
CUSTOM_KINDS_MAX: Final = 50
DISCOVERY_SECONDS: Final = 5.0
_ABOUT: Final = "workloads/about"


class Watcher:
    """Watches the workloads of one namespace or of all, and the custom kinds that own any.

    Other built-in owners, such as Secrets, are never watched.
    """

    def __init__(self, session: Session, namespace: str) -> None:
        self.tree = Tree()
        self.pods = session.informers.informer(kinds.POD, namespace=namespace)
        self.is_in_doubt = False
        """Whether the cluster has stopped responding, so that the tree may be out of date."""
        self._session = session
        self._namespace = namespace
        self._uids: dict[Informer, dict[str, str]] = {}
        self._refreshers: dict[tuple[str, str], Callable[[str], None]] = {}
        self._new_owner_kind = asyncio.Event()
        self._warnings = session.informers.informer(
            kinds.EVENT, namespace=namespace, field_selector="type=Warning"
        )
        self._warnings.add_index(_ABOUT, _about)
        for kind in WORKLOADS:
            self._follow(session.informers.informer(kind, namespace=namespace))
        self._warnings.subscribe(self._on_warning, existing=False)
        session.tasks.keep(self._follow_custom_kinds, name="custom owners")
        refresh = self._refreshers[kinds.POD.api_version, kinds.POD.kind]
        session.tasks.keep(
            partial(session.time.keep_refreshing, self.pods, refresh), name="crashes"
        )

    @property
    def has_pods(self) -> bool:
        """Whether the first list of pods is in the tree."""
        return self.pods.synced and len(self._uids[self.pods]) >= len(self.pods)

    @property
    def can_be_shown(self) -> bool:
        """Whether the pods are in the tree, or else all their owners, which are read sooner."""
        owners = [each for each in self._uids if each is not self.pods]
        return self.has_pods or (all(each.synced for each in owners) and any(map(len, owners)))

    def _follow(self, informer: Informer) -> None:
        uids = self._uids[informer] = {}

        def refresh(key: str) -> None:
            obj, before = informer.view(key), uids.pop(key, "")
            if obj is None:
                self.tree.remove(before)
                return
            item = item_of(obj, self._warning(obj["metadata"]["uid"]), self._session.time.now())
            if before != item.uid:
                self.tree.remove(before)
            if item.owner and (item.owner.api, item.owner.kind) not in self.tree.owner_kinds:
                self._new_owner_kind.set()
            uids[key] = item.uid
            self.tree.put(item)

        self._refreshers[informer.kind.api_version, informer.kind.kind] = refresh
        informer.subscribe(refresh)

    def _warning(self, uid: str) -> Object | None:
        events = self._warnings.by_index(_ABOUT, uid)
        return max(events, key=owner_summary.last_seen) if events else None

    def _on_warning(self, key: str) -> None:
        for event in self._warnings.states(key)[-1:]:
            for uid in _about(event):
                if item := self.tree.items.get(uid):
                    own_key = f"{item.namespace}/{item.name}".removeprefix("/")
                    self._refreshers[item.api, item.kind](own_key)

    async def _follow_custom_kinds(self) -> None:
        """Watch the custom owner kinds, with separate informers that can be stopped again."""
        informers = InformerFactory(self._session.client, self._session.rng)
        followed: dict[Kind, Informer] = {}
        await informers.start()
        try:
            while True:
                self._new_owner_kind.clear()
                with contextlib.suppress(ApiError, TransportError):
                    wanted = await self._custom_kinds()
                    for kind in followed.keys() - wanted:
                        informers.forget(kind)
                        del self._uids[followed.pop(kind)]
                        del self._refreshers[kind.api_version, kind.kind]
                    for kind in wanted - followed.keys():
                        followed[kind] = informers.informer(kind, namespace=self._namespace)
                        self._follow(followed[kind])
                with contextlib.suppress(TimeoutError):
                    async with asyncio.timeout(DISCOVERY_SECONDS):
                        await self._new_owner_kind.wait()
        finally:
            await informers.stop()

    async def _custom_kinds(self) -> set[Kind]:
        """Return the preferred version of each served custom kind that is named as an owner."""
        built_in = {(kind.group, kind.kind) for kind in kinds.BUILT_IN}
        named = {(api.rpartition("/")[0], kind) for api, kind in self.tree.owner_kinds} - built_in
        found: dict[tuple[str, str], Kind] = {}
        for served in await discovery.served_kinds(self._session.client) if named else ():
            name = served.kind.group, served.kind.kind
            if name in named and "watch" in served.verbs and len(found) < CUSTOM_KINDS_MAX:
                found.setdefault(name, served.kind)
        return set(found.values())


def _about(event: Object) -> list[str]:
    uid = (event.get("involvedObject") or {}).get("uid")
    return [uid] if uid and owner_summary.explains(event) else []


class Watchers:
    """Starts watchers when they are first needed. They last as long as the session."""

    def __init__(self, session: Session) -> None:
        self._session = session
        self._by_namespace: dict[str, Watcher] = {}

    async def covering(self, namespace: str) -> Watcher:
        """Return the watcher of all namespaces or, if the user may not see all, of this one.

        Raises ApiError or TransportError.
        """
        if known := self._by_namespace.get("") or self._by_namespace.get(namespace):
            if known.is_in_doubt:
                await probe(self._session.client, kinds.POD, known.pods.source.namespace)
                known.is_in_doubt = False
            return known
        try:
            await probe(self._session.client, kinds.POD, "")
            namespace = ""
        except ApiError as error:
            if error.code != HTTPStatus.FORBIDDEN or not namespace:
                raise
            await probe(self._session.client, kinds.POD, namespace)
        if namespace not in self._by_namespace:
            self._by_namespace[namespace] = Watcher(self._session, namespace)
        return self._by_namespace[namespace]
