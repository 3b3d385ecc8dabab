"""Follows the Ingresses that ask for certificates, and tells them of their problems."""

import contextlib
from collections.abc import Callable

from podling.aiokit.concurrency.tasks import TaskSet
from podling.kube import kinds
from podling.kube.control import cluster_clock
from podling.kube.control.informer import Informer
from podling.kube.control.reconciler import DONE, Reconciler, RequeueAfter, Result
from podling.kube.objects import acme, meta
from podling.kube.objects.errors import AlreadyExists, Conflict, Forbidden, Invalid, NotFound
from podling.proxy.acme import probes, wishes
from podling.proxy.acme.issuer import AcmeConfig, Issuer, Outcome
from podling.proxy.acme.ledger import Ledger
from podling.proxy.acme.obstacles import View
from podling.proxy.acme.wishes import Problem, Wish
from podling.proxy.ingress import classes, names, reading
from podling.proxy.ingress.controller import ready_address
from podling.proxy.readings import Readings
from podling.proxy.routes import entrances
from podling.proxy.routes.context import RoutesContext
from podling.proxy.routes.settling import Settling

WORKERS = 8
PROBLEMS_MAX = 10
PRUNE_SECONDS = 86400.0
_PRUNE = "prune"
"""The key of the work that concerns no single Secret. Those of Secrets have a slash."""


class AcmeController:
    """The component that runs in the leading replica, from the time that ACME is turned on."""

    name = "acme-controller"

    def __init__(self, context: RoutesContext, config: AcmeConfig) -> None:
        self._context = context
        self._config = config
        self._ingresses = context.informers.informer(kinds.INGRESS)
        self._classes = context.informers.informer(kinds.INGRESS_CLASS)
        self._config_maps = context.informers.informer(kinds.CONFIG_MAP)
        self._secrets = context.informers.informer(kinds.SECRET)
        self._ledger = Ledger(context.client)
        self._issuer = Issuer(context, config, self._ledger, self._look)
        self._settings: acme.Settings | None = None
        self._asked: dict[str, list[Wish | Problem]] = {}
        """What each Ingress asks for."""
        self._wishes: dict[str, Wish] = {}
        self._problems: dict[Wish, Problem | None] = {}
        """The last outcome of each wish that has had one in this term."""
        self._settling = Settling(self._plan)
        clock = cluster_clock.of(context.clock).real
        self._keeping = Reconciler(self.name, self._keep, context.backoff(), WORKERS, clock)
        self._telling = context.reconciler("acme-annotations", self._tell)
        self._subscriptions = contextlib.ExitStack()
        self._tasks = TaskSet(self.name)

    async def start(self) -> None:
        self._read = Readings(self._ingresses, reading.read)
        self._subscriptions.callback(self._read.close)
        self._follow(self._ingresses, self._settling.changed)
        self._follow(self._classes, self._settling.changed)
        self._follow(self._config_maps, self._config_map_changed)
        self._follow(self._secrets, self._secret_changed)
        self._tasks.spawn(self._settling.run(), name="plan")
        await self._keeping.start()
        await self._telling.start()

    async def stop(self) -> None:
        self._subscriptions.close()
        await self._tasks.close()
        await self._keeping.stop()
        await self._telling.stop()

    def _follow(self, informer: Informer, changed: Callable[[str], None]) -> None:
        self._subscriptions.callback(informer.subscribe(changed, existing=False))

    def _config_map_changed(self, key: str) -> None:
        if key == acme.SETTINGS_KEY:
            self._settling.changed()

    def _secret_changed(self, key: str) -> None:
        if key in self._wishes:
            self._keeping.enqueue(key)

    async def _plan(self) -> None:
        await self._secrets.wait_synced()
        if not self._ledger.thumbprint:
            await self._ledger.load()
            self._keeping.enqueue(_PRUNE)
        stored, every = self._config_maps.view(acme.SETTINGS_KEY), self._read.current()
        settings = acme.Settings.of(stored) if stored else None
        self._asked = wishes.of(every, classes.served(self._classes.objects())) if settings else {}
        granted = {one for each in self._asked.values() for one in each if isinstance(one, Wish)}
        before = set(self._wishes.values())
        for wish in before - granted:
            self._problems.pop(wish, None)
            self._issuer.forget(wish)
        for wish in sorted(granted - before if settings == self._settings else granted):
            self._keeping.enqueue(wish.secret)
        self._settings, self._wishes = settings, {one.secret: one for one in granted}
        for one in every:
            if one.wants_acme or one.has_acme_notes:
                self._telling.enqueue(one.key)

    async def _keep(self, key: str) -> Result:
        if key == _PRUNE:
            await self._ledger.prune(self._context.clock())
            return RequeueAfter(PRUNE_SECONDS, repeats=True)
        wish = self._wishes.get(key)
        if wish is None or self._settings is None:
            return DONE
        try:
            outcome = await self._issuer.keep(wish, self._settings)
        except AlreadyExists, Conflict:  # The cache has yet to see the last write.
            outcome = Outcome(1.0, is_known=False)
        except (Forbidden, Invalid) as error:
            cause = f"The certificate for {wish.hosts[0]} cannot be stored: {error}."
            cause = " ".join(cause.split())
            outcome = Outcome(10.0, Problem(cause, f"Let Podling write the Secret {key}."))
        is_news = wish not in self._problems or self._problems[wish] != outcome.problem
        if outcome.is_known and is_news and self._wishes.get(key) == wish:
            self._problems[wish] = outcome.problem
            self._settling.changed()
        return RequeueAfter(outcome.seconds, repeats=True)

    async def _look(self, host: str) -> View:
        informer = self._context.informers.informer
        own: list[str] = []
        if self._config.has_machines:
            nodes = informer(kinds.NODE)
            own += filter(None, map(ready_address, nodes.views(nodes.keys())))
        if self._config.has_pool or not self._config.has_machines:
            own += entrances.outside_addresses(informer(kinds.SERVICE).view(names.ENTRANCE) or {})
        return await probes.look(host, own, self._ledger.thumbprint)

    async def _tell(self, key: str) -> Result:
        if (ingress := self._ingresses.view(key)) is None:
            return DONE
        asked, notes = self._asked.get(key, ()), meta.annotations(ingress)
        granted = [one for one in asked if isinstance(one, Wish)]
        found = (self._problems.get(one) if isinstance(one, Wish) else one for one in asked)
        problems = list(filter(None, found))[:PROBLEMS_MAX]
        wanted = {acme.ACCOUNT: self._ledger.thumbprint if granted else None}
        if problems or all(one in self._problems for one in granted):
            wanted[acme.PROBLEM] = "\n".join(line for one in problems for line in one) or None
        if changes := {name: text for name, text in wanted.items() if notes.get(name) != text}:
            namespace, name = meta.split_key(key)
            patch = {"metadata": {"annotations": changes}}
            with contextlib.suppress(NotFound):
                await self._context.client.patch(kinds.INGRESS, name, patch, namespace)
        return DONE
