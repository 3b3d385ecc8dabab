"""The blocking helpers that clusters and their namespaces both have."""

import contextlib
import shlex
import sys
from abc import abstractmethod
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any
from urllib.parse import urlencode

from podling.cluster.waiting import Deadline, WaitTimeout
from podling.kube import kinds
from podling.kube.kinds import Kind
from podling.kube.objects import conditions, errors, label_selectors, meta
from podling.kube.objects.meta import Object
from podling.tools.harness import manifests, port_forward, reports, served_kinds
from podling.tools.harness.access import ClusterAccess
from podling.tools.harness.clock import Clock
from podling.tools.harness.operators import Operator

WAIT_SECONDS = 30.0
POLL_SECONDS = 0.02
MANAGER = "podling-test"
INSTEAD_OF_READY = {
    ("apps/v1", "Deployment"): '"Available"',
    ("apps/v1", "StatefulSet"): 'a function of its status["readyReplicas"]',
    ("apps/v1", "DaemonSet"): 'a function of its status["numberReady"]',
    ("batch/v1", "Job"): '"Complete"',
}

#: A condition's type, such as `Ready` or `Ready=False`, or a function of the object.
Condition = str | Callable[[Object], object]
#: A program with its arguments. A string is split into words as by a shell.
Command = str | Path | Sequence[str | Path]


class WaitError(AssertionError):
    """A condition did not come true in time. The message shows the object and its Events."""


class ObjectHelpers(ClusterAccess):
    """Reads and writes objects as the administrator. Failed requests raise ApiError.

    A `reference` names an object as kubectl does, such as `deployment/web`.
    """

    __slots__ = ()

    @property
    def clock(self) -> Clock:
        """The cluster's own time, which can be advanced."""
        return Clock(self.api)

    def apply(self, *sources: manifests.Source, namespace: str = "") -> list[Object]:
        """Apply files, directories, YAML text, dicts or models, and return the stored objects.

        This is a server-side apply. It waits until CRDs are served and new namespaces are usable.
        """
        return [self._apply(obj, namespace) for obj in manifests.read(*sources)]

    def get(self, reference: str, *, namespace: str = "") -> Object:
        """Return an object."""
        return self._get(self._path(reference, namespace))

    def get_all(self, kind: str, *, selector: str = "", namespace: str = "") -> list[Object]:
        """Return the objects of a kind, such as `pods`, that match a label selector."""
        path = served_kinds.named(self.api, kind).path(namespace or self.default_namespace)
        return list(self._get(f"{path}?{urlencode({'labelSelector': selector})}")["items"])

    def patch(
        self,
        reference: str,
        patch: Mapping[str, Any],
        *,
        subresource: str = "",
        namespace: str = "",
    ) -> Object:
        """Apply a JSON merge patch to an object or to a subresource, such as `status`."""
        path = f"{self._path(reference, namespace)}/{subresource}".rstrip("/")
        media_type = "application/merge-patch+json"
        return dict(self.api.request("PATCH", path, patch, content_type=media_type))

    def delete(self, reference: str, *, namespace: str = "") -> None:
        """Ask for the deletion of an object and of its dependents, without waiting for it."""
        options = {"propagationPolicy": "Background"}
        self.api.request("DELETE", self._path(reference, namespace), options)

    def wait_for(
        self,
        reference: str,
        condition: Condition = bool,
        *,
        timeout: float = WAIT_SECONDS,
        namespace: str = "",
    ) -> Object:
        """Wait until an object exists and meets `condition`, and return it. Raises WaitError.

        A function that raises LookupError, as for a status that is still missing, counts as false.
        """
        wanted = "to exist" if condition is bool else "to meet the condition"
        wanted = f"to be {condition}" if isinstance(condition, str) else wanted
        path = self._path(reference, namespace)
        if isinstance(condition, str):
            condition = condition.removeprefix("condition=")  # as `kubectl wait` takes it
        found = self._wait(
            path,
            lambda obj: _meets(obj, condition),
            timeout,
            f"{reference} {wanted}",
            lambda obj: _why_not(obj, condition),
        )
        assert found is not None
        return found

    def wait_for_deletion(
        self, reference: str, *, timeout: float = WAIT_SECONDS, namespace: str = ""
    ) -> None:
        """Wait until an object does not exist. Raises WaitError."""
        path = self._path(reference, namespace)
        self._wait(path, lambda obj: obj is None, timeout, f"{reference} to be deleted")

    def logs(
        self, reference: str, *, container: str = "", previous: bool = False, namespace: str = ""
    ) -> str:
        """Return the log of a pod, or of one pod of a workload or Service."""
        pod = self._pod(self.get(reference, namespace=namespace))
        path = kinds.POD.path(meta.namespace(pod), meta.name(pod), "log")
        query = urlencode({"container": container, "previous": str(previous).lower()})
        return str(self.api.request("GET", f"{path}?{query}"))

    def map_image(
        self,
        name: str,
        command: Command = (),
        *,
        project: str | Path | None = None,
        writable: bool = False,
        venv: str | Path | None = None,
        env: Mapping[str, object] | None = None,
        user: str | int = "",
        paths: Mapping[str, Command | None] | None = None,
    ) -> None:
        """Make an image run a program of this machine in the whole cluster: `podling image map`.

        In `paths`, None stands for `command`. Warnings go to standard error. Raises ValueError.
        """
        from podling.launcher.mapping import new_mapping  # Simulated pods need no runtime code.

        if not all(isinstance(each or {}, Mapping) for each in (env, paths)):
            raise ValueError("env and paths must be dicts")
        image = new_mapping.resolve(
            _words(command),
            project=project,
            writable=writable,
            venv=venv,
            env={variable: str(value) for variable, value in (env or {}).items()},
            user=str(user),
            paths={path: _words(each) if each else None for path, each in (paths or {}).items()},
        )
        for warning in new_mapping.store(self._layout, name, image):
            sys.stderr.write(f"warning: image {name}: {warning}\n")

    def operator(
        self,
        command: str | Sequence[str],
        *,
        user: str = "operator",
        service_account: str | None = None,
        env: Mapping[str, str] | None = None,
        cwd: str | Path | None = None,
        timeout: float = 60.0,
        webhook_port: int | str | None = None,
    ) -> Operator:
        """Return a context manager that starts an operator and waits for its first list or watch.

        It runs as `user` with all rights, or as a `service_account` (`NAMESPACE/NAME`) with only
        that one's. `env` adds variables. There and in the command, `{port}`, `{port2}` and so on
        stand for free ports, and `{kubeconfig}` for the value of its $KUBECONFIG. With
        `webhook_port`, the cluster calls that port instead of webhooks' Services.
        """
        return Operator(
            self,
            command,
            user=user,
            service_account=service_account,
            env=env,
            cwd=cwd,
            timeout=timeout,
            webhook_port=webhook_port,
        )

    def port_forward(
        self, reference: str, port: int, *, namespace: str = ""
    ) -> contextlib.AbstractContextManager[int]:
        """Return a context manager for a port on 127.0.0.1 that leads to `port` of a pod.

        For a workload or Service it leads to one of its pods, and `port` is the Service's own.
        """
        target = self.get(reference, namespace=namespace)
        pod = self._pod(target)
        if target["kind"] == "Service":
            port = _target_port(target, pod, port)
        path = kinds.POD.path(meta.namespace(pod), meta.name(pod), "portforward")
        return port_forward.forwarding(self.api, f"{path}?ports={port}")

    def _get(self, path: str) -> Object:
        return dict(self.api.request("GET", path))

    def _path(self, reference: str, namespace: str) -> str:
        kind, _, name = reference.partition("/")
        if not name:
            raise ValueError(f"expected KIND/NAME, such as pod/web, but got {reference!r}")
        return served_kinds.named(self.api, kind).path(namespace or self.default_namespace, name)

    def _apply(self, obj: Object, namespace: str) -> Object:
        kind, name = served_kinds.of(self.api, obj), meta.name(obj)
        path = kind.path(meta.namespace(obj) or namespace or self.default_namespace, name)
        query = f"fieldManager={MANAGER}&fieldValidation=Strict"
        if name:
            media_type = "application/apply-patch+yaml"
            url = f"{path}?{query}&force=true"
            stored = self.api.request("PATCH", url, obj, content_type=media_type)
        else:
            stored = self.api.request("POST", f"{path}?{query}", obj)
        self._wait_usable(kind, meta.name(stored))
        return dict(stored)

    def _wait_usable(self, kind: Kind, name: str) -> None:
        if kind == kinds.CUSTOM_RESOURCE_DEFINITION:
            what = f"the CRD {name} to be Established"
            self._wait(
                kind.path("", name), lambda crd: _meets(crd, "Established"), WAIT_SECONDS, what
            )
        elif kind == kinds.NAMESPACE and self._fills_namespaces():
            for content, named in (
                (kinds.SERVICE_ACCOUNT, "default"),
                (kinds.CONFIG_MAP, "kube-root-ca.crt"),
            ):
                what = f"the controllers to fill the namespace {name}"
                self._wait(content.path(name, named), bool, WAIT_SECONDS, what)

    @abstractmethod
    def _fills_namespaces(self) -> bool:
        """Return whether a controller gives each namespace its ServiceAccount and CA bundle."""

    def _wait(
        self,
        path: str,
        is_done: Callable[[Object | None], object],
        seconds: float,
        what: str,
        why_not: Callable[[Object], str] = lambda _: "",
    ) -> Object | None:
        last: Object | None = None

        def look() -> object:
            nonlocal last
            self._check_operators()
            try:
                last = self._get(path)
            except errors.NotFound:
                last = None
            return is_done(last)

        try:
            Deadline(seconds).wait_for(look, lambda: what, POLL_SECONDS)
        except WaitTimeout:
            state = "It does not exist."
            if last is not None:
                state = f"{why_not(last)}\n\n{reports.of_object(self.api, last)}".lstrip()
            raise WaitError(
                f"timed out after {seconds:g} s waiting for {what}\n\n{state}"
            ) from None
        return last

    def _pod(self, owner: Object) -> Object:
        """Return `owner` if it is a pod, or else a pod that it selects, a Ready one if possible."""
        if owner["kind"] == "Pod":
            return owner
        selects = owner.get("spec", {}).get("selector") or {}
        is_map = not {"matchLabels", "matchExpressions"} & set(selects)
        selector = (label_selectors.from_map if is_map else label_selectors.from_object)(selects)
        pods = self.get_all("pods", namespace=meta.namespace(owner)) if selects else []
        if not (selected := [pod for pod in pods if selector.matches(meta.labels(pod))]):
            raise LookupError(f"{owner['kind']} {meta.name(owner)} has no pods")
        return max(selected, key=lambda pod: (not meta.is_deleting(pod), _meets(pod, "Ready")))


def _words(command: Command) -> list[str]:
    if isinstance(command, str):
        return shlex.split(command)
    return [str(command)] if isinstance(command, Path) else [*map(str, command)]


def _meets(obj: Object | None, condition: Condition) -> bool:
    if obj is None:
        return False
    if not isinstance(condition, str):
        try:
            return bool(condition(obj))
        except LookupError:
            return False
    name, _, status = condition.partition("=")
    found = conditions.of(obj, name)
    if found is None or str(found.get("status")).lower() != (status or "true").lower():
        return False
    # A condition from before the latest change of the spec says nothing about that change.
    observed = found.get("observedGeneration", obj["status"].get("observedGeneration"))
    return not isinstance(observed, int) or observed >= obj["metadata"].get("generation", 0)


def _why_not(obj: Object, condition: Condition) -> str:
    """Explain why an object does not meet a condition, to help spot a mistyped one."""
    if isinstance(condition, str):
        found = (obj.get("status") or {}).get("conditions") or ()
        names = ", ".join(f"{each.get('type')}={each.get('status')}" for each in found)
        text = f"Its conditions are {names}." if names else "It has no conditions."
        if condition == "Ready" and (
            better := INSTEAD_OF_READY.get((obj["apiVersion"], obj["kind"]))
        ):
            text += f" A {obj['kind']} has no condition Ready: wait for {better}."
        return text
    try:
        condition(obj)
    except LookupError as error:
        return f"The condition raises {error!r}."
    return ""


def _target_port(service: Object, pod: Object, port: int) -> int:
    targets = {each["port"]: each["targetPort"] for each in service["spec"].get("ports", ())}
    ports = (each for container in pod["spec"]["containers"] for each in container.get("ports", ()))
    numbers = {each.get("name", ""): each["containerPort"] for each in ports}
    target = targets.get(port)
    if not isinstance(number := numbers.get(target, target), int):
        raise LookupError(f"Service {meta.name(service)} has no port {port} that leads to its pod")
    return number
