"""The StatefulSet controller, whose pods keep stable names and PersistentVolumeClaims."""

from collections import defaultdict
from collections.abc import Awaitable, Callable
from dataclasses import replace
from functools import partial

from podling.controlplane.controllers import batches
from podling.controlplane.controllers.apps import stateful_pods
from podling.controlplane.controllers.apps.claim_control import ClaimControl
from podling.controlplane.controllers.apps.failed_pods import FailedPods, is_rejected
from podling.controlplane.controllers.apps.history import History
from podling.controlplane.controllers.apps.stateful_pods import StatefulPlan
from podling.controlplane.controllers.batches import Failure
from podling.controlplane.controllers.context import ControllerContext
from podling.controlplane.controllers.controller import Controller
from podling.controlplane.controllers.ownership import Terms
from podling.controlplane.controllers.pod_control import EventTexts, PodControl
from podling.kube import kinds
from podling.kube.control.event_recorder import NORMAL, WARNING
from podling.kube.control.reconciler import DONE, RequeueAfter, Result
from podling.kube.objects import meta, pod_state
from podling.kube.objects.errors import ApiError
from podling.kube.objects.meta import Object

REVISION_HASH_LABEL = "controller.kubernetes.io/hash"
CLAIM_RETRY = 1.0
"""Seconds between checks of a claim that must be gone before its pod is recreated."""
TERMS = Terms(is_member=lambda owner, pod: stateful_pods.ordinal(owner, pod) is not None)
TEXTS = EventTexts(
    created="create Pod {pod} in StatefulSet {owner} successful",
    deleted="delete Pod {pod} in StatefulSet {owner} successful",
    not_created="create Pod {pod} in StatefulSet {owner} failed error: {error}",
    not_deleted="delete Pod {pod} in StatefulSet {owner} failed error: {error}",
)


class StatefulSetController(Controller):
    """Creates, deletes and updates the pods and claims of each StatefulSet, and writes its
    status.
    """

    def __init__(self, context: ControllerContext, workers: int) -> None:
        # As upstream, a change of a claim or a ControllerRevision causes no sync.
        super().__init__(context, kinds.STATEFUL_SET, owns=(kinds.POD,), workers=workers)
        self._pods = PodControl(context, kinds.STATEFUL_SET, TEXTS)
        self._history = History(context, kinds.STATEFUL_SET, REVISION_HASH_LABEL)
        self._failures = FailedPods(context, meta.name, is_rejected)
        self._claims = ClaimControl(context)
        self._budgeted = "MaxUnavailableStatefulSet" not in context.disabled_gates
        self.observe(self._pods.pods, self._pods.writes.observe)

    async def reconcile(self, key: str) -> Result:
        stateful_set = self.owners.get(key)
        if stateful_set is None:
            self._pods.writes.forget(key)
            self._failures.forget(key)
            return DONE
        if behind := self._pods.writes.behind(key):
            return RequeueAfter(behind)
        if meta.is_deleting(stateful_set) and self._history.has_orphans(stateful_set):
            return DONE  # Its status names revisions, and it may not take them back.
        revisions = await self._history.sync(stateful_set)
        found = stateful_pods.templates(stateful_set, revisions)
        pods = await self._pods.claim(stateful_set, TERMS)
        now = self.context.clock()
        if any(stateful_pods.is_vanishing(pod, now) for pod in pods):
            return RequeueAfter(stateful_pods.VANISHING_SECONDS)
        plan = StatefulPlan()
        if not meta.is_deleting(stateful_set):
            plan = stateful_pods.plan_pods(stateful_set, found, pods, now, self._budgeted)
        postponed = self._failures.postpone(stateful_set, plan.finished)
        due = [pod for pod in plan.create if not self._claims.are_stale(stateful_set, pod)]
        retry = CLAIM_RETRY if len(due) < len(plan.create) else 0
        failure = await self._carry_out(stateful_set, replace(plan, create=due))
        deleted = () if failure else plan.delete
        status = stateful_pods.plan_status(stateful_set, found, pods, now, deleted)
        # As upstream, the conditions of others cause no write, and are lost with the next one.
        if status | {"conditions": None} != stateful_set.get("status", {}) | {"conditions": None}:
            await self.write_status(stateful_set, status)
        live = [meta.name(found.current), *map(stateful_pods.revision, pods)]
        await self._history.truncate(stateful_set, revisions, live)
        if failure is not None:
            raise failure
        wait = stateful_set["spec"].get("minReadySeconds") or 0
        times = [pod_state.available_in(pod, wait, now) for pod in pods]
        waits = [one for one in (postponed, retry, *times) if one]
        return RequeueAfter(min(waits), repeats=min(waits) == postponed) if waits else DONE

    async def _carry_out(self, stateful_set: Object, plan: StatefulPlan) -> Failure | None:
        """Go through the replicas from the lowest ordinal, and then delete. A failure stops it."""
        steps: defaultdict[int | None, list[Callable[[], Awaitable[None]]]] = defaultdict(list)
        for act, pods in (
            (self._claims.provide, plan.pending),
            (self._repair, plan.keep),
            (self._create, plan.create),
            (self._pods.delete_one, plan.finished),
        ):
            for pod in pods:
                number = stateful_pods.ordinal(stateful_set, pod)
                steps[number].append(partial(act, stateful_set, pod))

        async def take(number: int) -> None:
            for step in steps[number]:
                await step()

        numbers = sorted(number for number in steps if number is not None)
        parallel = stateful_set["spec"].get("podManagementPolicy") == stateful_pods.PARALLEL
        going = set(map(meta.uid, plan.delete))

        async def hand_over(pod: Object) -> None:
            await self._claims.hand_over(stateful_set, pod, live=meta.uid(pod) in going)

        if parallel:
            failure = await batches.slow_start(numbers, take, self.name, stateful_set)
        else:
            failure = await batches.in_turn(numbers, take)
        return (
            failure
            or await batches.all_of(plan.surplus, hand_over, self.name)
            or await self._pods.delete(stateful_set, plan.delete)
        )

    async def _create(self, stateful_set: Object, pod: Object) -> None:
        # Another pod of that name may be using the claims, which must not go with this set.
        is_free = not self._pods.pods.resource_version(meta.key(pod))
        try:
            await self._claims.provide(stateful_set, pod, owned=is_free)
        except ApiError as error:
            self._record(stateful_set, pod, "create", error)
            raise
        await self._pods.create_one(stateful_set, pod)

    async def _repair(self, stateful_set: Object, pod: Object) -> None:
        """Bring a replica's labels, volumes and the owners of its claims in line with the set."""
        patch = stateful_pods.repair(stateful_set, pod)
        # The claims of a pending pod have just been provided, and the cache does not show it yet.
        pending = pod_state.phase(pod) == "Pending"
        if not patch and (pending or self._claims.follow_policy(stateful_set, pod)):
            return
        try:
            if "spec" in patch:
                await self._claims.provide(stateful_set, pod)
            else:
                await self._claims.hand_over(stateful_set, pod)
            if patch:
                await self.context.client.patch(
                    kinds.POD, meta.name(pod), patch, meta.namespace(pod)
                )
        except ApiError as error:
            self._record(stateful_set, pod, "update", error)
            raise
        self._record(stateful_set, pod, "update", None)

    def _record(self, stateful_set: Object, pod: Object, verb: str, error: ApiError | None) -> None:
        record = partial(self.context.recorder.event, stateful_set)
        text = f"{verb} Pod {meta.name(pod)} in StatefulSet {meta.name(stateful_set)}"
        if error is None:
            record(NORMAL, f"Successful{verb.title()}", f"{text} successful")
        else:
            record(WARNING, f"Failed{verb.title()}", f"{text} failed error: {error}")
