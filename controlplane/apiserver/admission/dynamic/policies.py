"""What validating and mutating policies share: bindings, compilation and parameters."""

import asyncio
from collections.abc import Iterator, Mapping

from podling.controlplane.apiserver.admission.dynamic import expressions
from podling.controlplane.apiserver.admission.dynamic.expressions import Compiled, Failure
from podling.controlplane.apiserver.admission.dynamic.matching import Criteria
from podling.controlplane.apiserver.admission.dynamic.parts import Parts
from podling.controlplane.apiserver.admission.dynamic.review import Param, Review
from podling.controlplane.apiserver.heavy_work import WAITS
from podling.controlplane.apiserver.resources.record import Resource
from podling.controlplane.apiserver.storage import encoded
from podling.controlplane.apiserver.storage.encoded import Encoded
from podling.kube.cel.admission import ANYTHING, Environment
from podling.kube.objects import errors, label_selectors, meta
from podling.kube.objects.meta import Object


class Policy:
    """A policy, whose expressions are compiled when the first request matches it."""

    mutates = False

    def __init__(self, obj: Object) -> None:
        self.name = meta.name(obj)
        self.spec: Object = obj["spec"]
        self.criteria = Criteria(self.spec["matchConstraints"])
        self.fails_open = self.spec.get("failurePolicy") == "Ignore"
        self.conditions: list[Compiled] = []
        self.reads: frozenset[str] | None = None
        """The inputs that any of its expressions reads; None until `compile` has run."""
        self._compiling = asyncio.Lock()

    async def prepare(self, review: Review) -> frozenset[str]:
        """Compile the policy, once for all requests that wait for it, and return `reads`."""
        async with self._compiling:
            if self.reads is not None:
                return self.reads
            kind = "MutatingAdmissionPolicy" if self.mutates else "ValidatingAdmissionPolicy"
            return await review.compiled(self.compile, f"{kind} '{self.name}'")

    def compile(self) -> frozenset[str]:
        if self.reads is None:
            params = ANYTHING if self.spec.get("paramKind") else None
            environment = Environment(params=params, mutates=self.mutates)
            for variable in self.spec.get("variables") or ():
                expressions.check_patience()
                environment.define(variable["name"], variable["expression"])
            self.conditions = expressions.compile_all(environment, self.spec.get("matchConditions"))
            self.reads = expressions.reads_of([*self.conditions, *self._compile(environment)])
        return self.reads

    def _compile(self, environment: Environment) -> list[Compiled]:
        """Compile and return the expressions that this type of policy adds."""
        raise NotImplementedError


class Binding:
    def __init__(self, obj: Object) -> None:
        self.name = meta.name(obj)
        self.spec: Object = obj["spec"]
        matched = self.spec.get("matchResources")
        self.criteria = [Criteria(matched, needs_rules=False)] if matched else []


class Bound[P: Policy]:
    """A policy with one of its bindings."""

    def __init__(self, policy: P, binding: Binding) -> None:
        self.policy = policy
        self.binding = binding
        self.criteria = (policy.criteria, *binding.criteria)


def bound[P: Policy](
    policies: Mapping[str, P], bindings: Mapping[str, Binding]
) -> Iterator[Bound[P]]:
    """Yield the bindings that have a policy, ordered by policy."""
    for binding in sorted(bindings.values(), key=lambda each: str(each.spec.get("policyName"))):
        if policy := policies.get(binding.spec.get("policyName", "")):
            yield Bound(policy, binding)


class Misconfigured(Failure):
    """The parameters of a policy or of its binding cannot be found."""

    def __init__(self, text: str, *, of_binding: bool = True) -> None:
        super().__init__(f"failed to configure {'binding' if of_binding else 'policy'}: {text}")
        self.of_binding = of_binding


async def parameters[P: Policy](
    parts: Parts, entry: Bound[P], namespace: str
) -> list[Param | None]:
    """Return the parameter of each evaluation for a request in `namespace`. Raises
    Misconfigured.
    """
    wanted, reference = entry.policy.spec.get("paramKind"), entry.binding.spec.get("paramRef")
    if not wanted:
        return [None]
    resource = parts.catalogue.find_kind(wanted["apiVersion"], wanted["kind"])
    if resource is None or not resource.is_stored:
        group, _, version = wanted["apiVersion"].rpartition("/")
        text = f"'{group}/{version}, Kind={wanted['kind']}'"
        raise Misconfigured(
            f"failed to find resource referenced by paramKind: {text}", of_binding=False
        )
    if not reference:
        return [None]
    entries = await _find(parts, resource, reference, _namespace(resource, reference, namespace))
    if not entries and reference.get("parameterNotFoundAction") != "Allow":
        raise Misconfigured(
            "no params found for policy binding with `Deny` parameterNotFoundAction"
        )
    try:
        return [
            (each, await parts.heavy.run(WAITS * resource.waits, _decoded, resource, each))
            for each in entries
        ]
    except errors.ApiError as error:
        raise Misconfigured(error.message) from None


def _namespace(resource: Resource, reference: Object, of_request: str) -> str:
    given: str = reference.get("namespace") or ""
    if given and not resource.kind.namespaced:
        raise Misconfigured(
            "paramRef.namespace must not be provided for a cluster-scoped `paramKind`"
        )
    if resource.kind.namespaced and not (given or of_request):
        raise Misconfigured(
            "cannot use namespaced paramRef in policy binding that matches cluster-scoped resources"
        )
    return given or of_request


async def _find(
    parts: Parts, resource: Resource, reference: Object, namespace: str
) -> list[Encoded]:
    stored = resource.stored
    cache = parts.cache.of(stored)
    if not reference.get("name"):
        selector = label_selectors.readable(reference.get("selector"))
        entries = cache.snapshot(stored.storage_range(namespace))
        return [each for each in entries if selector.matches(each.labels)]
    key = stored.storage_key(namespace, reference["name"])
    if (entry := cache.get(key)) is not None:
        return [entry]
    # It may have been created a moment ago, through another server.
    found = (await parts.storage.get(key)).kv
    return [encoded.encode(stored.kind, stored.selectable, found, stored.restore)] if found else []


def _decoded(resource: Resource, entry: Encoded) -> Object:
    if resource.conversion is None:
        return resource.from_stored(entry.decode())
    return resource.from_hub(resource.hub.load(entry.key_value()))
