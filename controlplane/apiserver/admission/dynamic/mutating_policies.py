"""The admission plugin MutatingAdmissionPolicy."""

from functools import partial

from podling.controlplane.apiserver.admission.attributes import CONNECT, CREATE, UPDATE, Admission
from podling.controlplane.apiserver.admission.dynamic import expressions, mutations, policies
from podling.controlplane.apiserver.admission.dynamic.configured import Configured
from podling.controlplane.apiserver.admission.dynamic.expressions import Compiled, Failure
from podling.controlplane.apiserver.admission.dynamic.parts import Parts
from podling.controlplane.apiserver.admission.dynamic.policies import Bound, Misconfigured, Policy
from podling.controlplane.apiserver.admission.dynamic.review import Param, Review
from podling.controlplane.apiserver.admission.dynamic.views import View
from podling.controlplane.apiserver.admission.refusal import Refusal
from podling.kube import kinds
from podling.kube.cel.admission import BINDING_COST, Budget, Environment, Inputs, OutOfBudget
from podling.kube.kinds import Kind
from podling.kube.objects.meta import Object


class Mutation:
    """One item of `spec.mutations`."""

    def __init__(self, environment: Environment, spec: Object) -> None:
        self._applies = spec["patchType"] == "ApplyConfiguration"
        given = spec["applyConfiguration" if self._applies else "jsonPatch"]
        self.expression = Compiled(environment, given["expression"])

    def result(self, shown: View, inputs: Inputs, is_patient: bool) -> Object:
        """Return the changed object. Raises Failure."""
        assert shown.obj is not None
        try:
            value = self.expression.value(inputs, Budget(BINDING_COST, is_patient))
        except OutOfBudget as error:
            raise Failure(str(error)) from None
        if self._applies:
            return mutations.applied(shown, value)
        return mutations.patched(shown.obj, value)


class MutatingPolicy(Policy):
    mutates = True

    def _compile(self, environment: Environment) -> list[Compiled]:
        self.mutations = [Mutation(environment, each) for each in self.spec["mutations"]]
        return [each.expression for each in self.mutations]


class MutatingAdmissionPolicy:
    applies_to = None
    operations = (CREATE, UPDATE, CONNECT)
    calls_out = False

    def __init__(self, parts: Parts) -> None:
        self._parts = parts
        readers = {
            kinds.MUTATING_ADMISSION_POLICY: MutatingPolicy,
            kinds.MUTATING_ADMISSION_POLICY_BINDING: policies.Binding,
        }
        self.configured: Configured[Bound[MutatingPolicy]]
        self.configured = Configured(parts, readers, policies.bound)

    async def mutate(self, admission: Admission) -> None:
        if self.configured.is_idle or not (selected := await self.configured.select(admission)):
            return
        review = Review(admission, self._parts, mutating=True)
        # As upstream, selectors see the object as it was before the first policy changed it.
        matched = [(entry, await review.match(selections)) for entry, selections in selected]
        denials: list[tuple[str, Failure]] = []
        for entry, kind in matched:
            failures = await self._run_all(review, entry, kind) if kind else []
            if not entry.policy.fails_open:
                denials += [(_denial(entry, failure), failure) for failure in failures]
        if denials:
            error = review.forbidden("")
            error.message = denials[0][0]
            error.reason = "Forbidden" if isinstance(denials[0][1], Misconfigured) else "Invalid"
            error.details["causes"] = [{"message": text} for text, _ in denials]
            raise Refusal(admission, error)

    async def _run_all(
        self, review: Review, entry: Bound[MutatingPolicy], kind: Kind
    ) -> list[Failure]:
        """Run a policy with each parameter of a binding, and return the failures."""
        policy, failures = entry.policy, []
        try:
            params = await policies.parameters(self._parts, entry, review.admission.namespace)
        except Misconfigured as error:
            return [error]
        for param in params:
            key = f"policy/{policy.name}/{entry.binding.name}/{param and param[0].key!r}"
            try:
                if not (review.should_run(key) and await self._holds(review, policy, kind, param)):
                    continue
            except Failure as failure:
                failures.append(failure)
                continue
            failures += await self._run(review, policy, kind, param)
            if policy.spec.get("reinvocationPolicy") == "IfNeeded":
                review.offer_reinvocation(key)
        return failures

    async def _holds(
        self, review: Review, policy: MutatingPolicy, kind: Kind, param: Param | None
    ) -> bool:
        reads = await policy.prepare(review) if policy.reads is None else policy.reads
        if not policy.conditions:
            return True
        inputs = await review.inputs(await review.view(kind), reads, param)
        return await review.evaluate(
            partial(expressions.conditions_hold, policy.conditions, inputs)
        )

    async def _run(
        self, review: Review, policy: MutatingPolicy, kind: Kind, param: Param | None
    ) -> list[Failure]:
        failures = []
        for mutation in policy.mutations:
            shown = await review.view(kind)
            inputs = await review.inputs(shown, policy.compile(), param)
            try:
                changed = await review.evaluate(partial(mutation.result, shown, inputs))
            except Failure as failure:
                failures.append(failure)
                continue
            if changed != shown.obj:
                await review.change(shown, changed, strict=True)
        return failures


def _denial(entry: Bound[MutatingPolicy], failure: Failure) -> str:
    policy = entry.policy.name
    if isinstance(failure, Misconfigured) and not failure.of_binding:
        return f'policy "{policy}" denied request: {failure}'
    return f"policy '{policy}' with binding '{entry.binding.name}' denied request: {failure}"
