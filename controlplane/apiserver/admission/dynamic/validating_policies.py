"""The admission plugin ValidatingAdmissionPolicy."""

from functools import partial
from typing import NamedTuple

import orjson

from podling.controlplane.apiserver.admission.attributes import CONNECT, WRITES, Admission
from podling.controlplane.apiserver.admission.dynamic import expressions, policies
from podling.controlplane.apiserver.admission.dynamic.configured import Configured
from podling.controlplane.apiserver.admission.dynamic.expressions import Compiled, Failure
from podling.controlplane.apiserver.admission.dynamic.parts import Parts
from podling.controlplane.apiserver.admission.dynamic.policies import Bound, Misconfigured, Policy
from podling.controlplane.apiserver.admission.dynamic.review import Review
from podling.controlplane.apiserver.admission.refusal import Refusal
from podling.kube import kinds
from podling.kube.cel.admission import BINDING_COST, Budget, Environment, Inputs, OutOfBudget
from podling.kube.cel.rule import MESSAGE_BYTES_MAX
from podling.kube.kinds import Kind
from podling.kube.objects.meta import Object

FAILURES_KEY = "validation.policy.admission.k8s.io/validation_failure"
FAILURES_MAX = 50
"""The most failures in that audit annotation."""
ANNOTATION_MAX = 10 * 1024
_CODES = {"Unauthorized": 401, "Forbidden": 403, "RequestEntityTooLarge": 413}


class Violation(NamedTuple):
    message: str
    reason: str = "Invalid"
    position: int = 0
    """The index of the validation."""
    always_denies: bool = False
    """Whether it denies the request whatever the binding's actions are."""


class ValidatingPolicy(Policy):
    def _compile(self, environment: Environment) -> list[Compiled]:
        given = self.spec.get("validations") or ()
        self._validations = list(
            zip(expressions.compile_all(environment, given), given, strict=True)
        )
        self._messages = {
            index: Compiled(environment, each["messageExpression"])
            for index, each in enumerate(given)
            if each.get("messageExpression")
        }
        self._annotations = {
            each["key"]: Compiled(environment, each["valueExpression"])
            for each in self.spec.get("auditAnnotations") or ()
        }
        checks = (each for each, _ in self._validations)
        return [*checks, *self._messages.values(), *self._annotations.values()]

    def judge(self, inputs: Inputs, is_patient: bool) -> tuple[list[Violation], dict[str, str]]:
        """Return the violations, and the values of the audit annotations."""
        try:
            if self.conditions and not expressions.conditions_hold(
                self.conditions, inputs, is_patient
            ):
                return [], {}
            violations = self._violations(inputs, Budget(BINDING_COST, is_patient))
            if not self._annotations:
                return violations, {}
            return violations, self._annotate(inputs, Budget(BINDING_COST, is_patient), violations)
        except (Failure, OutOfBudget) as failure:
            return [] if self.fails_open else [Violation(str(failure))], {}

    def _violations(self, inputs: Inputs, budget: Budget) -> list[Violation]:
        found = []
        for index, (check, spec) in enumerate(self._validations):
            try:
                if check.value(inputs, budget) is True:
                    continue
            except Failure as failure:
                found += [] if self.fails_open else [Violation(str(failure), position=index)]
                continue
            message = (
                self._message(index, inputs, budget)
                or (spec.get("message") or "").strip()
                or f"failed expression: {check.text.strip()}"
            )
            found.append(Violation(message, spec.get("reason") or "Invalid", index))
        return found

    def _message(self, index: int, inputs: Inputs, budget: Budget) -> str:
        """Return the result of a `messageExpression`; "" if it fails or is unfit to show."""
        try:
            value = self._messages[index].value(inputs, budget) if index in self._messages else ""
        except Failure:
            return ""
        text = value.strip() if isinstance(value, str) else ""
        return text if "\n" not in text and len(text.encode()) <= MESSAGE_BYTES_MAX else ""

    def _annotate(self, inputs: Inputs, budget: Budget, found: list[Violation]) -> dict[str, str]:
        """Return the audit annotations, and add their errors to `found`."""
        values = {}
        for key, expression in self._annotations.items():
            try:
                value = expression.value(inputs, budget)
            except Failure as failure:
                found += [] if self.fails_open else [Violation(str(failure), always_denies=True)]
                continue
            if isinstance(value, str) and value.strip():
                values[key] = value.strip()[:ANNOTATION_MAX]
        return values


class _Outcome:
    """Collects what the policies say about one request."""

    def __init__(self, review: Review) -> None:
        self._review = review
        self._denial: tuple[str, str] | None = None
        self._failures: list[Object] = []
        self._annotations: dict[str, dict[str, None]] = {}

    def deny(self, subject: str, violation: Violation) -> None:
        text = f"ValidatingAdmissionPolicy {subject} denied request: {violation.message}"
        self._denial = self._denial or (text, violation.reason)

    def add(
        self, entry: Bound[ValidatingPolicy], found: list[Violation], annotations: dict[str, str]
    ) -> None:
        policy, binding = entry.policy.name, entry.binding.name
        actions = entry.binding.spec.get("validationActions") or ["Deny"]
        for key, value in annotations.items():
            self._annotations.setdefault(f"{policy}/{key}", {})[value] = None
        for violation in found:
            if "Deny" in actions or violation.always_denies:
                self.deny(_subject(entry), violation)
            elif "Warn" in actions:
                text = f"Validation failed for ValidatingAdmissionPolicy {_subject(entry)}"
                self._review.admission.warn([f"{text}: {violation.message}"])
            if "Audit" in actions and not violation.always_denies:
                self._failures.append({
                    "message": violation.message, "policy": policy, "binding": binding,
                    "expressionIndex": violation.position, "validationActions": actions,
                })  # fmt: skip

    def conclude(self) -> None:
        """Publish the audit annotations, and raise the first denial."""
        admission = self._review.admission
        for key, values in self._annotations.items():
            admission.annotate(key, ", ".join(values))
        if self._failures:
            admission.annotate(FAILURES_KEY, orjson.dumps(self._failures[:FAILURES_MAX]).decode())
        if self._denial is not None:
            text, reason = self._denial
            error = self._review.forbidden(text)
            error.reason, error.code = reason, _CODES.get(reason, 422)
            error.details["causes"] = [{"message": text}]
            raise Refusal(admission, error)


def _subject(entry: Bound[ValidatingPolicy]) -> str:
    return f"'{entry.policy.name}' with binding '{entry.binding.name}'"


class ValidatingAdmissionPolicy:
    applies_to = None
    operations = (*WRITES, CONNECT)
    calls_out = False

    def __init__(self, parts: Parts) -> None:
        self._parts = parts
        readers = {
            kinds.VALIDATING_ADMISSION_POLICY: ValidatingPolicy,
            kinds.VALIDATING_ADMISSION_POLICY_BINDING: policies.Binding,
        }
        self.configured: Configured[Bound[ValidatingPolicy]]
        self.configured = Configured(parts, readers, policies.bound)

    async def validate(self, admission: Admission) -> None:
        if self.configured.is_idle or not (selected := await self.configured.select(admission)):
            return
        review = Review(admission, self._parts, mutating=False)
        outcome = _Outcome(review)
        for entry, selections in selected:
            if kind := await review.match(selections):
                await self._evaluate(review, entry, kind, outcome)
        outcome.conclude()

    async def _evaluate(
        self, review: Review, entry: Bound[ValidatingPolicy], kind: Kind, outcome: _Outcome
    ) -> None:
        policy = entry.policy
        try:
            params = await policies.parameters(self._parts, entry, review.admission.namespace)
        except Misconfigured as error:
            if not policy.fails_open:
                subject = _subject(entry) if error.of_binding else f"'{policy.name}'"
                outcome.deny(subject, Violation(str(error)))
            return
        if not params:
            return
        reads = await policy.prepare(review) if policy.reads is None else policy.reads
        # A simple expression takes half as long as checking a JSON value does.
        weight = len(policy.spec.get("validations") or ()) // 2
        for param in params:
            inputs = await review.inputs(await review.view(kind), reads, param)
            found, annotations = await review.evaluate(partial(policy.judge, inputs), weight)
            if found or annotations:
                outcome.add(entry, found, annotations)
