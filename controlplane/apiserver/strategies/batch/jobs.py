"""Defaults, preparation and validation of Jobs."""

import copy

from podling.controlplane.apiserver.strategies.apps.workloads import validate_selected
from podling.controlplane.apiserver.strategies.batch.job_status_validation import (
    validate_job_status,
)
from podling.controlplane.apiserver.strategies.batch.job_validation import validate_job_spec
from podling.controlplane.apiserver.strategies.declared import DeclaredStrategy
from podling.controlplane.apiserver.strategies.pod.pod_warnings import (
    pod_name_warnings,
    pod_template_warnings,
)
from podling.controlplane.apiserver.strategies.strategy import WriteContext
from podling.controlplane.apiserver.strategies.validation import rules, values_validation
from podling.kube.objects import conditions, meta, names
from podling.kube.objects.errors import FieldError
from podling.kube.objects.filling import fill, section
from podling.kube.objects.meta import Object
from podling.kube.objects.pod_defaults import default_pod_template

INDEXED = "Indexed"
CONTROLLER_UID, JOB_NAME = "batch.kubernetes.io/controller-uid", "batch.kubernetes.io/job-name"
_UID_LABELS = ("controller-uid", CONTROLLER_UID)
_NAME_LABELS = ("job-name", JOB_NAME)
_SCHEDULING = ("nodeSelector", "tolerations", "schedulingGates")
"""The pod fields that a suspended Job may change, besides resources and node affinity."""


class JobStrategy(DeclaredStrategy):
    has_status = True
    has_generation = True
    orphans = True
    orphan_warning = (
        "child pods are preserved by default when jobs are deleted; set "
        "propagationPolicy=Background to remove them or set propagationPolicy=Orphan to suppress "
        "this warning"
    )
    immutable = (
        "spec.selector", "spec.completionMode", "spec.podFailurePolicy",
        "spec.backoffLimitPerIndex", "spec.managedBy", "spec.successPolicy",
    )  # fmt: skip

    def default(self, obj: Object) -> None:
        spec = section(obj, "spec")
        default_pod_template(section(spec, "template"))
        default_job_spec(spec)
        labels = spec["template"]["metadata"].get("labels")
        if labels and not meta.labels(obj):
            section(obj, "metadata")["labels"] = labels  # Shared, so that `prepare_create` knows.

    def prepare_create(self, obj: Object, context: WriteContext) -> None:
        super().prepare_create(obj, context)
        if not obj["spec"].get("manualSelector"):
            own = obj["metadata"].get("labels")
            inherits = not own or own is obj["spec"]["template"]["metadata"].get("labels")
            _select_own_pods(obj)
            if inherits:  # A job without labels of its own gets the new ones of its template too.
                obj["metadata"]["labels"] = dict(meta.labels(obj["spec"]["template"]))

    def validate(self, obj: Object) -> list[FieldError]:
        spec = obj.get("spec") or {}
        selector = spec.get("selector")
        errors = [
            *super().validate(obj),
            *_validate_generated(obj),
            *validate_job_spec(spec, "spec"),
        ]
        if selector is None:
            errors.append(FieldError.required("spec.selector"))
        else:
            errors += values_validation.label_selector(selector, "spec.selector")
            errors += validate_selected(spec, selector)
        return errors + _validate_hostnames(obj, spec)

    def validate_update(self, new: Object, old: Object) -> list[FieldError]:
        return [
            *super().validate_update(new, old),
            *_validate_completions(new["spec"], old["spec"]),
            *_validate_template(new, old),
        ]

    def validate_status(self, new: Object, old: Object) -> list[FieldError]:
        return [*super().validate_status(new, old), *validate_job_status(new, old)]

    def warnings(self, obj: Object) -> list[str]:
        return [
            *pod_name_warnings(meta.name(obj)),
            *job_spec_warnings(obj.get("spec") or {}, "spec"),
        ]


def default_job_spec(spec: Object) -> None:
    """Apply the defaults of a JobSpec. A CronJob's template gets them only when it becomes a
    Job.
    """
    if spec.get("parallelism") is None and spec.get("completions") is None:
        spec["completions"] = 1
    fill(spec, "parallelism", 1)
    fill(spec, "backoffLimit", 6 if spec.get("backoffLimitPerIndex") is None else 2**31 - 1)
    fill(spec, "completionMode", "NonIndexed")
    fill(spec, "suspend", False)
    fill(spec, "manualSelector", False)
    by_policy = spec.get("podFailurePolicy") is not None
    fill(spec, "podReplacementPolicy", "Failed" if by_policy else "TerminatingOrFailed")
    default_failure_policy(spec)


def default_failure_policy(spec: Object) -> None:
    for rule in (spec.get("podFailurePolicy") or {}).get("rules") or ():
        for pattern in rule.get("onPodConditions") or ():
            if not pattern.get("status"):
                pattern["status"] = "True"


def job_spec_warnings(spec: Object, path: str) -> list[str]:
    found = pod_template_warnings(spec.get("template") or {}, f"{path}.template")
    many = (spec.get("completions") or 0) > 10**5 and (spec.get("parallelism") or 0) > 10**4
    if spec.get("completionMode") == INDEXED and many:
        found.insert(
            0,
            f"{path}: In Indexed Jobs with a number of completions higher than 10^5 and a "
            "parallelism higher than 10^4, Kubernetes might not be able to track completedIndexes "
            "when a big number of indexes fail",
        )
    return found


def _select_own_pods(job: Object) -> None:
    """Generate the labels and selector that are unique to this Job, keeping the author's values."""
    labels = section(section(job["spec"]["template"], "metadata"), "labels")
    for own, value in ((_NAME_LABELS, meta.name(job)), (_UID_LABELS, meta.uid(job))):
        for label in own:
            labels.setdefault(label, value)
    matched = section(section(job["spec"], "selector"), "matchLabels")
    matched.setdefault(CONTROLLER_UID, meta.uid(job))


def _validate_generated(job: Object) -> list[FieldError]:
    spec = job.get("spec") or {}
    selector = spec.get("selector")
    if spec.get("manualSelector") or selector is None:
        return []
    expected = dict.fromkeys(_UID_LABELS, meta.uid(job)) | dict.fromkeys(
        _NAME_LABELS, meta.name(job)
    )
    labels, errors = meta.labels(spec.get("template") or {}), []
    for label, value in expected.items():
        path, text = f"spec.template.metadata.labels[{label}]", f"must be '{value}'"
        if label not in labels:
            errors.append(FieldError.required(path, text))
        elif labels[label] != value:
            errors.append(FieldError.invalid(path, dict(labels), text))
    if not values_validation.selects(selector, expected):
        errors.append(
            FieldError.invalid("spec.selector", selector, "`selector` not auto-generated")
        )
    return errors


def _validate_hostnames(job: Object, spec: Object) -> list[FieldError]:
    """Check that an Indexed Job's name plus its highest index is a valid hostname."""
    completions = spec.get("completions") or 0
    if spec.get("completionMode") != INDEXED or completions <= 0:
        return []
    longest = f"{meta.name(job)}-{completions - 1}"
    if not names.dns_label_errors(longest):
        return []
    text = f"will not able to create pod with invalid DNS label: {longest}"
    return [FieldError.invalid("metadata.name", meta.name(job), text)]


def _validate_completions(new: Object, old: Object) -> list[FieldError]:
    """Allow `completions` to change only in an Indexed Job, and only together with
    `parallelism`.
    """
    if new.get("completionMode") != INDEXED:
        return rules.immutable(new, old, ["completions"], "spec")
    completions = new.get("completions")
    if completions in (None, old.get("completions"), new.get("parallelism")):
        return []
    text = "can only be modified in tandem with spec.parallelism"
    return [FieldError.invalid("spec.completions", completions, text)]


def _validate_template(new: Object, old: Object) -> list[FieldError]:
    """Check that the pod template is unchanged, except for a suspended Job's scheduling fields."""
    template, before = new["spec"].get("template") or {}, old["spec"].get("template") or {}
    if _is_template_mutable(old):
        before = _with_new_directives(before, template)
    if rules.same(template, before):
        return []
    return [FieldError.invalid("spec.template", template, "field is immutable")]


def _is_template_mutable(job: Object) -> bool:
    status = job.get("status") or {}
    never_started = status.get("startTime") is None
    stopped = never_started or conditions.is_true(status.get("conditions"), "Suspended")
    return bool(job["spec"].get("suspend") and stopped and not status.get("active"))


def _with_new_directives(template: Object, new: Object) -> Object:
    """Return a copy of the old pod template with the mutable fields taken from the new one."""
    result, pod = copy.deepcopy(template), new.get("spec") or {}
    for field in ("labels", "annotations"):
        section(result, "metadata")[field] = meta.metadata(new).get(field)
    spec = section(result, "spec")
    spec.update({field: pod.get(field) for field in _SCHEDULING})
    affinity = {**(spec.get("affinity") or {})}
    affinity["nodeAffinity"] = (pod.get("affinity") or {}).get("nodeAffinity")
    spec["affinity"] = affinity if "affinity" in pod or len(affinity) > 1 else None
    for field in ("containers", "initContainers"):
        both = zip(spec.get(field) or (), pod.get(field) or (), strict=False)
        for container, changed in both:
            if container.get("name") == changed.get("name"):
                container["resources"] = changed.get("resources")
    return result
