"""One pass of one plugin over a request: what its webhooks or policies match, see and change."""

from collections.abc import Callable, Mapping, Sequence
from functools import partial

import orjson

from podling.controlplane.apiserver import users
from podling.controlplane.apiserver.admission.attributes import CONNECT, CREATE, Admission
from podling.controlplane.apiserver.admission.dynamic import views
from podling.controlplane.apiserver.admission.dynamic.matching import Selection
from podling.controlplane.apiserver.admission.dynamic.parts import Parts
from podling.controlplane.apiserver.admission.dynamic.views import View
from podling.controlplane.apiserver.admission.listers import Existing
from podling.controlplane.apiserver.admission.refusal import Refusal
from podling.controlplane.apiserver.authorization.authz import Attributes
from podling.controlplane.apiserver.heavy_work import LIGHT, LONG, WAITS
from podling.controlplane.apiserver.storage.encoded import Encoded
from podling.controlplane.apiserver.users import User
from podling.kube.cel.admission import Inputs, NeedsPatience
from podling.kube.cel.errors import CelUnavailable
from podling.kube.cel.functions.authorizers import AccessCheck, Decision
from podling.kube.encoding import strict_json
from podling.kube.kinds import NAMESPACE, Kind
from podling.kube.objects import errors, field_selectors, generated_names, meta
from podling.kube.objects.meta import Object
from podling.kube.patches import managed_fields, manager_entries

INVALID_MANAGERS = (
    ".metadata.managedFields was in an invalid state after admission; this could be caused by an "
    "outdated mutating admission controller; please fix your requests"
)

Param = tuple[Encoded, Object]
"""A policy's parameter object: its cache entry, and the object in the version of `paramKind`."""


class Review:
    """Every method raises ApiError or StorageError."""

    def __init__(self, admission: Admission, parts: Parts, *, mutating: bool) -> None:
        self.admission = admission
        self._parts = parts
        self._is_mutating = mutating
        self._views: dict[Kind, View] = {}
        self._namespace: Object | None = None
        self._labels_of_namespace: Mapping[str, str] | None = None

    async def match(self, selections: Sequence[Selection]) -> Kind | None:
        """Return the version to show the request in, or None if a name or selector rules it out."""
        name = self.admission.name
        for selection in selections:
            if selection.kind_for(name) is None:
                return None
            if selection.objects and not any(map(selection.objects.matches, self._labels())):
                return None
            if selection.namespaces:
                labels = self._labels_of_namespace or await self._namespace_labels()
                self._labels_of_namespace = labels
                if labels is not None and not selection.namespaces.matches(labels):
                    return None
        return selections[0].kind_for(name)

    def _labels(self) -> list[Mapping[str, str]]:
        admission = self.admission
        if admission.operation == CONNECT:
            return []
        if admission.subresource == "scale":
            return [{}]
        return [meta.labels(each) for each in (admission.obj, admission.old) if each is not None]

    async def _namespace_labels(self) -> Mapping[str, str] | None:
        admission = self.admission
        if admission.kind == NAMESPACE:
            written = None if admission.subresource else admission.obj
            return meta.labels(written or admission.old or {})
        namespace = await self.namespace()
        return None if namespace is None else meta.labels(namespace)

    async def namespace(self) -> Object | None:
        """Return the request's namespace, or None for a cluster-scoped resource."""
        parts, name = self._parts, self.admission.namespace
        if self._namespace is None and name and self.admission.kind.namespaced:
            existing = Existing(parts.cache, parts.storage, parts.catalogue.of(NAMESPACE))
            self._namespace = await existing.find(name)
            if self._namespace is None:
                raise Refusal(self.admission, errors.NotFound(kind=NAMESPACE, name=name))
            for hidden in ("apiVersion", "kind"):
                self._namespace.pop(hidden, None)
            self._namespace["metadata"].pop("managedFields", None)
        return self._namespace

    async def view(self, kind: Kind) -> View:
        if kind not in self._views:
            resource = self._parts.catalogue.find(kind.group, kind.version, kind.plural)
            if resource is None:
                raise errors.ServiceUnavailable(f"{kind.resource} are no longer served")
            show = partial(views.view, self.admission, resource, mutating=self._is_mutating)
            self._views[kind] = await self._parts.heavy.run(WAITS * resource.waits, show)
        return self._views[kind]

    async def inputs(self, shown: View, reads: frozenset[str], param: Param | None) -> Inputs:
        """Return the values for expressions that read the inputs named in `reads`."""
        has_namespace, has_access = "namespaceObject" in reads, "authorizer" in reads
        key = (has_namespace, has_access, param and param[0].key)
        if key not in shown.inputs:
            given = {"object": shown.obj, "oldObject": shown.old, "request": shown.request}
            given["params"] = param and param[1]
            given["namespaceObject"] = await self.namespace() if has_namespace else None
            access = (self._authorize, self._own_check()) if has_access else None
            limits_calls = self._parts.limits_calls
            shown.inputs[key] = Inputs(views.for_cel(given), access, limits_calls=limits_calls)
        return shown.inputs[key]

    async def evaluate[T](self, work: Callable[[bool], T], weight: int = 0) -> T:
        """Call `work(is_patient)`: first inline, and in a thread if it takes long.

        `weight` is that of the expressions; heavy ones are not tried inline.
        """
        try:
            return await self._parts.heavy.evaluate(max(self.weight, weight), work, False)
        except NeedsPatience:
            return await self._parts.heavy.evaluate(LONG, work, True)

    async def compiled[T](self, work: Callable[[], T], owner: str) -> T:
        """Call a function that compiles the expressions of `owner`, in milliseconds for each.

        It must be safe to repeat, because it gives way to other heavy work if it takes long.

        Without CEL, this raises Refusal whatever the failure policy is. Those who chose `Ignore`
        accepted that an expression may fail, and not that none is ever evaluated.
        """
        try:
            return await self._parts.heavy.evaluate(LIGHT + 1, work)
        except CelUnavailable as error:
            text = f"this API server cannot enforce the {owner}, because {error}"
            raise Refusal(self.admission, self.forbidden(text)) from None

    @property
    def weight(self) -> int:
        return min(self.admission.weight, LONG)

    def _own_check(self) -> AccessCheck:
        admission, kind = self.admission, self.admission.request_kind
        return AccessCheck(
            group=kind.group,
            resource=kind.plural,
            subresource=admission.subresource,
            namespace=admission.name if kind == NAMESPACE else admission.namespace,
            name=admission.name,
        )

    def _authorize(self, check: AccessCheck) -> Decision:
        user = self.admission.user
        if check.service_account:
            namespace, _, name = check.service_account.partition("/")
            groups = users.service_account_groups(namespace)
            user = User(users.service_account_username(namespace, name), groups)
        try:
            selector = field_selectors.parse(check.field_selector)
        except ValueError:
            selector = field_selectors.EVERYTHING
        decision = self._parts.authorizer.authorize(
            Attributes(
                user, check.verb, check.path, not check.path, check.group, check.resource,
                check.subresource, check.namespace, check.name, selector,
            )
        )  # fmt: skip
        return Decision(decision.allowed, decision.reason)

    async def change(self, shown: View, changed: Object, *, strict: bool = False) -> bool:
        """Make a mutated view the request's object. Returns False if nothing has changed."""
        admission, heavy = self.admission, self._parts.heavy
        weight = WAITS if shown.resource.waits else strict_json.weigh(orjson.dumps(changed))
        admission.weight = max(admission.weight, weight)
        try:
            new = await heavy.run(weight, partial(views.normalized, shown, changed, strict=strict))
        except errors.ApiError as error:
            raise Refusal(admission, error) from None
        if strict_json.equal(new, shown.obj):
            return False
        new = await heavy.run(weight, views.stored_form, admission, shown, new)
        assert admission.obj is not None
        if shown.is_whole and shown.resource.is_stored:
            new = self._with_server_fields(dict(new), admission.obj)
        new = dict(new)
        admission.obj.clear()
        admission.obj.update(new)
        admission.is_mutated, admission.reinvocation["changed"] = True, True
        self._views.clear()
        self._labels_of_namespace = None  # The object may be the namespace itself.
        return True

    def _with_server_fields(self, new: Object, before: Object) -> Object:
        """Put back what the view left out, and `managedFields` if they became unreadable."""
        admission, metadata, was = self.admission, new["metadata"], before["metadata"]
        if admission.operation == CREATE:
            metadata.update({key: was[key] for key in views.ADDED_ON_CREATE if key in was})
            base = metadata.get("generateName")
            keeps_name = admission.generates_name and base == was.get("generateName")
            admission.generates_name = bool(base and not metadata.get("name"))
            if admission.generates_name and keeps_name:
                metadata["name"] = was["name"]
            elif admission.generates_name:
                metadata["name"] = generated_names.generate(base, self._parts.rng)
            admission.name = meta.name(new)
        written = manager_entries.of(new)
        entries = manager_entries.given(before, new, "") if written else []
        if entries is manager_entries.of(before) and written != entries:
            admission.warn([f"{INVALID_MANAGERS}: {manager_entries.first_mistake(written)}"])
        return managed_fields.with_entries(new, entries)

    def should_run(self, key: str) -> bool:
        """Whether a mutating webhook or policy runs in this pass.

        The second pass calls those that asked for it, if the object has changed since their call.
        """
        if not self.admission.is_reinvocation:
            return True
        seen = self.admission.reinvocation.get(key)
        return seen is not None and seen != self._snapshot()

    def offer_reinvocation(self, key: str) -> None:
        """Note that a webhook or policy with `reinvocationPolicy: IfNeeded` has just run."""
        self.admission.reinvocation[key] = self._snapshot()

    def _snapshot(self) -> bytes:
        return orjson.dumps(self.admission.obj, option=orjson.OPT_SORT_KEYS)

    def forbidden(self, message: str) -> errors.Forbidden:
        admission = self.admission
        name = admission.name
        if self._is_mutating and admission.generates_name and admission.obj:
            name = admission.obj["metadata"].get("generateName") or name
        return errors.Forbidden(kind=admission.request_kind, name=name, message=message)
