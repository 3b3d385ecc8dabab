"""Applies the limits to the requests of project users, looking up other objects where needed."""

from collections.abc import Awaitable, Callable, Iterable, Iterator

from podling.controlplane.apiserver.admission.attributes import Admission
from podling.controlplane.apiserver.admission.listers import Existing
from podling.controlplane.apiserver.admission.project_limits import (
    hosts,
    pods,
    reach,
    services,
    stored_data,
)
from podling.controlplane.apiserver.admission.project_limits.violations import Violation
from podling.controlplane.apiserver.strategies.validation.rules import value_at
from podling.kube import kinds
from podling.kube.kinds import Kind
from podling.kube.objects import errors, limited_reach, meta, project_users, volumes
from podling.kube.objects.meta import Object
from podling.kube.objects.project_users import CONFINED, LIMITED
from podling.kube.objects.service_annotations import HOST_PORTS

_TEMPLATES = {
    kinds.DEPLOYMENT: "spec.template",
    kinds.JOB: "spec.template",
    kinds.CRON_JOB: "spec.jobTemplate.spec.template",
}
_MAY_NOT = "a project's user may not"


class Judge:
    def __init__(
        self, existing: Callable[[Kind], Existing], catch_up: Callable[[], Awaitable[None]]
    ) -> None:
        """`catch_up` waits until the watch cache has reached the store."""
        self._existing = existing
        self._catch_up = catch_up

    async def prepare(self, admission: Admission) -> None:
        """Mutate a project user's write: mark pod templates as confined, record the writer of a
        ConfigMap or Secret, and remove a Service's host ports that are not available.
        """
        obj = admission.obj or {}
        if admission.kind in (kinds.CONFIG_MAP, kinds.SECRET):
            stored_data.note_writer(obj, admission.old, admission.user.name)
        elif admission.kind == kinds.SERVICE and HOST_PORTS in meta.annotations(obj):
            old, others = await self._old(admission), await self._of_others(admission)
            admission.warn(services.drop_unavailable_ports(obj, old, others))
        elif admission.kind in _TEMPLATES:
            await self._mark_template(admission)
        if reach.names_machine(admission.kind, obj) and not await self._machine_ports(admission):
            admission.warn([reach.advice(admission.namespace)])

    async def note_machine_ports(self, admission: Admission) -> None:
        """Copy the ports of the machine that a project user's pods may call from the Namespace's
        annotation to a new pod.
        """
        pod = admission.obj or {}
        notes = dict(meta.annotations(pod))
        notes.pop(limited_reach.MACHINE_PORTS, None)
        if ports := await self._machine_ports(admission):
            notes[limited_reach.MACHINE_PORTS] = ports
        pod["metadata"]["annotations"] = notes

    async def check_write(self, admission: Admission) -> None:
        """Raise errors.Invalid if a write violates the limits.

        A deploy stops at that error in its dry run, before it has changed anything.
        """
        if found := await self._violations(admission, admission.obj or {}):
            causes = [
                errors.FieldError.forbidden(it.field, f"{_MAY_NOT} {it.action}") for it in found
            ]
            raise errors.Invalid(kind=admission.kind, name=admission.name, errors=causes)

    async def check_connection(self, admission: Admission) -> None:
        """Refuse exec, attach or proxy requests to pods that may have more privileges than the
        user.
        """
        # A proxy's name may be `SCHEME:POD:PORT` or `POD:PORT`.
        parts = admission.name.split(":")
        name = parts[1 if len(parts) == 3 else 0]
        await self._catch_up()
        if not (pod := await self._existing(kinds.POD).find(name, admission.namespace)):
            raise errors.NotFound(kind=kinds.POD, name=name)
        if admission.subresource == "proxy":
            if pod["spec"].get("hostNetwork"):
                raise admission.forbidden(f"{_MAY_NOT} call a pod in the machine's network")
        elif CONFINED not in meta.annotations(pod) and admission.subresource == "portforward":
            raise admission.forbidden(
                f"{_MAY_NOT} reach the localhost of a pod that an administrator has deployed; "
                "replace it by one of your own with: podling project restart"
            )
        elif CONFINED not in meta.annotations(pod):
            raise admission.forbidden(
                f"{_MAY_NOT} run commands in a pod that an administrator has deployed; "
                "start one of your own with: podling project run"
            )
        elif violation := next(pods.of_access(pod), None):
            raise admission.forbidden(f"{_MAY_NOT} {violation.action}, as this pod does")

    async def _mark_template(self, admission: Admission) -> None:
        old, path = await self._old(admission), _TEMPLATES[admission.kind]
        if not (template := value_at(admission.obj, path)):
            return
        marks = {}
        if self._new_template(admission, old):
            name = admission.user.name.rpartition(":")[2]
            accounts = self._existing(kinds.SERVICE_ACCOUNT)
            account = await accounts.find(name, project_users.NAMESPACE) or {}
            marks[CONFINED] = meta.annotations(account).get(CONFINED, project_users.ALWAYS)
        if marks or not reach.keeps_former(template, old, path, self._revisions(old)):
            notes = {**meta.annotations(template), **marks, LIMITED: "true"}
            template["metadata"] = {**meta.metadata(template), "annotations": notes}

    async def _machine_ports(self, admission: Admission) -> str:
        await self._catch_up()
        namespace = await self._existing(kinds.NAMESPACE).find(admission.namespace) or {}
        return limited_reach.machine_ports(namespace)

    async def _violations(self, admission: Admission, obj: Object) -> list[Violation]:
        kind, project, old = admission.kind, admission.namespace, await self._old(admission)
        if kind == kinds.CONFIG_MAP:
            return []
        if kind == kinds.SECRET:
            return [*stored_data.of_secret(obj)]
        if kind == kinds.SERVICE:
            return _added(services.of, obj, old)
        if kind == kinds.INGRESS:
            others = await self._of_others(admission)
            return _added(lambda it: hosts.of(it, project, others), obj, old)
        if kind == kinds.PERSISTENT_VOLUME_CLAIM:
            classes = [*self._existing(kinds.STORAGE_CLASS).all()]
            default = volumes.default_of(classes, volumes.DEFAULT_MARKS)
            return _added(lambda it: stored_data.of_claim(it, default), obj, old)
        of_pending_release = [*reach.of_pending_release(obj, old, self._revisions(old))]
        if not (template := self._new_template(admission, old)):
            return of_pending_release
        path = _TEMPLATES[kind]
        found = _added(pods.of_metadata, template, value_at(old, path) or {})
        found += pods.of_spec(template, project)
        return [
            *of_pending_release,
            *(Violation(f"{path}.{each.field}", each.action) for each in found),
        ]

    async def _old(self, admission: Admission) -> Object:
        """Return the stored version of the object, or {} if there is none.

        A deploy validates each object with a dry-run create, which must be judged as an update if
        it exists.
        """
        if admission.old is None and admission.dry_run:
            return (
                await self._existing(admission.kind).find(admission.name, admission.namespace) or {}
            )
        return admission.old or {}

    def _new_template(self, admission: Admission, old: Object) -> Object | None:
        """Return the pod template, unless the workload has it already, or has a revision of it."""
        path = _TEMPLATES[admission.kind]
        template: Object | None = value_at(admission.obj, path)
        if template and old and any(pods.are_same(template, it) for it in self._had(old, path)):
            return None
        return template

    def _had(self, workload: Object, path: str) -> Iterator[Object]:
        yield value_at(workload, path)
        yield from self._revisions(workload).values()

    def _revisions(self, workload: Object) -> dict[str, Object]:
        """Return the templates of a workload's ReplicaSets, by their hashes."""
        listed = self._existing(kinds.REPLICA_SET).all(meta.namespace(workload)) if workload else ()
        own = (each["spec"]["template"] for each in listed if meta.is_controlled_by(each, workload))
        return {meta.labels(each).get("pod-template-hash", ""): each for each in own}

    async def _of_others(self, admission: Admission) -> list[Object]:
        await self._catch_up()
        listed = self._existing(admission.kind).all()
        return [each for each in listed if meta.namespace(each) != admission.namespace]


def _added(
    rule: Callable[[Object], Iterable[Violation]], new: Object, old: Object
) -> list[Violation]:
    had = set(rule(old)) if old else set()
    return [each for each in rule(new) if each not in had]
