"""The admission plugins MutatingAdmissionWebhook and ValidatingAdmissionWebhook."""

import asyncio
import itertools
import logging
from collections.abc import Callable, Coroutine, Iterable, Mapping
from functools import partial

import orjson

from podling.aiokit.concurrency.tasks import TaskSet
from podling.controlplane.apiserver.admission.attributes import CONNECT, WRITES, Admission
from podling.controlplane.apiserver.admission.dynamic import expressions, responses, self_blocking
from podling.controlplane.apiserver.admission.dynamic.configured import Configured
from podling.controlplane.apiserver.admission.dynamic.expressions import Compiled, Failure
from podling.controlplane.apiserver.admission.dynamic.matching import Criteria, Selection
from podling.controlplane.apiserver.admission.dynamic.parts import Parts
from podling.controlplane.apiserver.admission.dynamic.responses import BadResponse, Response
from podling.controlplane.apiserver.admission.dynamic.review import Review
from podling.controlplane.apiserver.admission.dynamic.views import View
from podling.controlplane.apiserver.admission.refusal import Refusal
from podling.controlplane.apiserver.request import audit_annotations
from podling.controlplane.apiserver.webhook_client import WebhookError
from podling.kube import kinds
from podling.kube.cel.admission import Environment
from podling.kube.encoding import strict_json
from podling.kube.kinds import Kind
from podling.kube.objects import errors, meta
from podling.kube.objects.meta import Object
from podling.kube.patches import json_patch

log = logging.getLogger(__name__)

RESPONSE_MAX = 8 << 20
"""The most bytes in a response: room for a patch that holds the largest object, in base64."""
_ANNOTATED = "webhook.admission.k8s.io"


class Hook:
    """One webhook of a configuration."""

    def __init__(self, configuration: Object, spec: Object) -> None:
        self.name: str = spec["name"]
        self.kind: str = configuration["kind"]
        self.configuration = meta.name(configuration)
        self.spec = spec
        self.criteria = (Criteria(spec),)
        self.fails_open = spec.get("failurePolicy") == "Ignore"
        known = [each for each in spec["admissionReviewVersions"] if each in ("v1", "v1beta1")]
        self.version: str = (*known, "v1")[0]
        self.conditions: list[Compiled] | None = None if spec.get("matchConditions") else []
        """None until `compile` has run."""

    def compile(self) -> list[Compiled]:
        if self.conditions is None:
            self.conditions = expressions.compile_all(Environment(), self.spec["matchConditions"])
        return self.conditions


def _hooks(configuration: Object) -> list[Hook]:
    return [Hook(configuration, each) for each in configuration.get("webhooks") or ()]


def _in_order(configurations: Mapping[str, list[Hook]]) -> Iterable[Hook]:
    return itertools.chain.from_iterable(configurations.values())


class _Webhooks:
    """What the two plugins share: choosing the webhooks for a request, and calling one."""

    applies_to = None
    operations = (*WRITES, CONNECT)
    calls_out = True

    def __init__(self, parts: Parts, kind: Kind) -> None:
        self._parts = parts
        self._is_mutating = kind == kinds.MUTATING_WEBHOOK_CONFIGURATION
        self.configured: Configured[Hook] = Configured(parts, {kind: _hooks}, _in_order)

    async def _view(self, review: Review, hook: Hook, selections: list[Selection]) -> View | None:
        """Return the request as the webhook is to see it, or None if it is not to be called."""
        kind = await review.match(selections)
        if kind is None:
            return None
        shown, conditions = await review.view(kind), hook.conditions
        if conditions is None:
            owner = f"matchConditions of the {hook.kind} '{hook.configuration}'"
            conditions = await review.compiled(hook.compile, owner)
        if not conditions:
            return shown
        try:
            inputs = await review.inputs(shown, expressions.reads_of(conditions), None)
            holds = await review.evaluate(partial(expressions.conditions_hold, conditions, inputs))
        except Failure as failure:
            if hook.fails_open:
                return None
            raise Refusal(review.admission, review.forbidden(str(failure))) from None
        return shown if holds else None

    async def _call(self, admission: Admission, hook: Hook, shown: View) -> Response:
        """Return a response that allows the request. Raises Refusal, BadResponse or
        WebhookError.
        """
        uid, spec = self._parts.ids(), hook.spec
        request = {"uid": uid, **shown.request, "object": shown.obj, "oldObject": shown.old}
        sent = {"kind": "AdmissionReview", "apiVersion": f"{responses.GROUP}/{hook.version}"}
        body = await self._parts.client.exchange(
            spec["clientConfig"],
            orjson.dumps({**sent, "request": request}),
            spec.get("timeoutSeconds") or 10,
            RESPONSE_MAX,
            admission.deadline - asyncio.get_running_loop().time(),
        )
        response = responses.read(body, uid, hook.version, mutating=self._is_mutating)
        for key, value in (response.audit_annotations or {}).items():
            admission.annotate(f"{hook.name}/{key}", value or "")
        admission.warn(list(filter(None, response.warnings or ())))
        if not response.allowed:
            raise Refusal(admission, response.denial(hook.name))
        return response

    def _failed(self, admission: Admission, hook: Hook, error: Exception, place: str) -> None:
        """Apply the failure policy to a failed call. `place` ends the audit annotation's key."""
        is_unreachable = isinstance(error, WebhookError)
        reference = hook.spec["clientConfig"].get("service")
        is_needed = is_unreachable and reference and self_blocking.brings_back(admission, reference)
        if hook.fails_open or is_needed:
            # What a webhook responds may quote the object, which may be a Secret.
            why = error.summary if isinstance(error, WebhookError) else "invalid response"
            log.warning("failed calling webhook %s, failing open: %s", hook.name, why)
            phase = "mutation" if self._is_mutating else "validating"
            admission.annotate(f"failed-open.{phase}.{_ANNOTATED}/{place}", hook.name)
            return
        text = f"failed to call webhook: {error}" if is_unreachable else str(error)
        if is_unreachable and (service := self._own_service(admission, hook)):
            text += "; " + self_blocking.advice(hook.kind, hook.configuration, hook.name, service)
        text = f'failed calling webhook "{hook.name}": {text}'
        raise Refusal(admission, errors.InternalError(text)) from None

    def _own_service(self, admission: Admission, hook: Hook) -> Object | None:
        """Return the webhook's Service if the request is for one of its pods or their workload."""
        reference = hook.spec["clientConfig"].get("service")
        if not reference or reference["namespace"] != admission.namespace:
            return None
        service = self._cached(kinds.SERVICE, admission.namespace, reference["name"])
        pod: object = admission.obj
        if admission.kind != kinds.POD:
            spec = (admission.obj or {}).get("spec")
            pod = spec.get("template") if isinstance(spec, dict) else None
        elif admission.subresource == "binding":
            pod = self._cached(kinds.POD, admission.namespace, admission.name)
        labels = meta.labels(pod) if isinstance(pod, dict) else {}
        return service if self_blocking.selects(service, labels) else None

    def _cached(self, kind: Kind, namespace: str, name: str) -> Object:
        resource = self._parts.catalogue.of(kind)
        entry = self._parts.cache.of(resource).get(resource.storage_key(namespace, name))
        return {} if entry is None else entry.decode()


class MutatingAdmissionWebhook(_Webhooks):
    """Calls the matching webhooks one after the other, each with the result of the one before."""

    def __init__(self, parts: Parts) -> None:
        super().__init__(parts, kinds.MUTATING_WEBHOOK_CONFIGURATION)

    async def mutate(self, admission: Admission) -> None:
        if self.configured.is_idle or not (selected := await self.configured.select(admission)):
            return
        review = Review(admission, self._parts, mutating=True)
        for hook, selections in selected:
            key = f"webhook/{hook.configuration}/{hook.name}"
            shown = await self._view(review, hook, selections) if review.should_run(key) else None
            if shown is None:
                continue
            await self._run(review, hook, shown)
            if hook.spec.get("reinvocationPolicy") == "IfNeeded":
                review.offer_reinvocation(key)

    async def _run(self, review: Review, hook: Hook, shown: View) -> None:
        admission, changed = review.admission, False
        place = f"round_{admission.is_reinvocation:d}_index_{self.configured.position(hook)}"
        names = {"configuration": hook.configuration, "webhook": hook.name}
        try:
            if operations := (await self._call(admission, hook, shown)).operations():
                patched = await self._patched(admission, hook, shown, operations)
                changed = await review.change(shown, patched)
                told = orjson.dumps({**names, "patch": operations, "patchType": "JSONPatch"})
                audit_annotations.annotate_body(f"patch.{_ANNOTATED}/{place}", told.decode())
        except (WebhookError, BadResponse) as error:
            self._failed(admission, hook, error, place)
        finally:
            told = orjson.dumps({**names, "mutated": changed})
            admission.annotate(f"mutation.{_ANNOTATED}/{place}", told.decode())

    async def _patched(
        self, admission: Admission, hook: Hook, shown: View, operations: list[Object]
    ) -> Object:
        if shown.obj is None:
            text = (
                f'admission webhook "{hook.name}" attempted to modify the object, which is not '
                "supported for this operation"
            )
            raise Refusal(admission, errors.InternalError(text))
        try:
            weight = strict_json.weigh(orjson.dumps(operations))
            return await self._parts.heavy.run(weight, json_patch.apply, shown.obj, operations)
        except (json_patch.JsonPatchError, TypeError) as error:
            text = f'the patch of admission webhook "{hook.name}" does not apply: {error}'
            raise Refusal(admission, errors.InternalError(text)) from None


class ValidatingAdmissionWebhook(_Webhooks):
    """Calls all matching webhooks at the same time."""

    def __init__(self, parts: Parts) -> None:
        super().__init__(parts, kinds.VALIDATING_WEBHOOK_CONFIGURATION)

    async def validate(self, admission: Admission) -> None:
        if self.configured.is_idle or not (selected := await self.configured.select(admission)):
            return
        review = Review(admission, self._parts, mutating=False)
        calls: list[Callable[[], Coroutine[None, None, Refusal | None]]] = []
        for hook, selections in selected:
            if shown := await self._view(review, hook, selections):
                calls.append(partial(self._verdict, admission, hook, shown, len(calls)))
        if len(calls) > 1:
            async with TaskSet("validating-webhooks") as tasks:
                running = [tasks.spawn(call(), name="call") for call in calls]
                verdicts = [await each for each in running]
        else:
            verdicts = [await call() for call in calls]
        for refusal in filter(None, verdicts):
            raise refusal

    async def _verdict(
        self, admission: Admission, hook: Hook, shown: View, index: int
    ) -> Refusal | None:
        try:
            try:
                await self._call(admission, hook, shown)
            except (WebhookError, BadResponse) as error:
                self._failed(admission, hook, error, f"round_0_index_{index}")
        except Refusal as refusal:
            return refusal
        return None
