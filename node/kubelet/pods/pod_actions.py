"""Carries out what was planned for a pod: the calls to runtime, disk and hooks, in their order.

Nothing is decided here. A failure has been recorded as an Event when it raises ActionFailedError,
which has the reason for the state `waiting`.
"""

import asyncio
import logging
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from podling.aiokit.clock import WallClock
from podling.kube.client.transport import TransportError
from podling.kube.objects import meta
from podling.kube.objects.errors import ApiError
from podling.kube.objects.meta import Object
from podling.node.cripb import api_pb2 as cri
from podling.node.kubelet.containers import (
    container_config,
    environment,
    linux_resources,
    pod_dns,
    references,
    security_context,
    unsupported_fields,
)
from podling.node.kubelet.containers.downward import PodFacts
from podling.node.kubelet.containers.environment import EnvironmentInputs
from podling.node.kubelet.containers.node_facts import NodeFacts, Recorder
from podling.node.kubelet.containers.pod_dns import HostnameError
from podling.node.kubelet.containers.references import MissingReferenceError
from podling.node.kubelet.cri.runtime_client import RuntimeCallError, RuntimeClient
from podling.node.kubelet.cri.runtime_events import RuntimeEvents
from podling.node.kubelet.logs.log_directory import LogDirectory
from podling.node.kubelet.logs.termination_messages import TerminationMessages
from podling.node.kubelet.planning import pod_spec
from podling.node.kubelet.planning.admission import Rejection
from podling.node.kubelet.planning.pod_plan import Kill, Start
from podling.node.kubelet.planning.pod_view import Waiting
from podling.node.kubelet.planning.runtime_status import PodRuntime, Sandbox
from podling.node.kubelet.pods.admissions import Admissions
from podling.node.kubelet.pods.image_puller import ImagePuller, ImagePullError
from podling.node.kubelet.probes.prober import Prober, Target
from podling.node.kubelet.volumes.claimed_volumes import ClaimedVolumes
from podling.node.kubelet.volumes.object_source import ObjectSource, PodObjects
from podling.node.kubelet.volumes.pod_certificates import PodCertificates
from podling.node.kubelet.volumes.pod_tokens import PodTokens
from podling.node.kubelet.volumes.volumes import Volumes

log = logging.getLogger(__name__)

NORMAL = "Normal"
WARNING = "Warning"
HOOK_MARGIN = 2.0
"""Seconds that are left for SIGTERM when a hook or other containers used up the grace period."""
NO_RESOLVER = (
    "this node cannot give the pod a /etc/resolv.conf that leads to cluster DNS, so names are "
    "looked up as on the host; the variables NAME_SERVICE_HOST and NAME_SERVICE_PORT lead to "
    "services"
)
NO_TOKEN = (
    "this node cannot mount files at /var/run/secrets/kubernetes.io/serviceaccount, so programs in "
    "the pod find no token for the API server"
)
POST_START_LIMIT = 600.0
"""Seconds after which a postStart hook is given up."""


class ActionFailedError(Exception):
    """A step did not work; the pod waits and it is tried again."""

    def __init__(self, container: str, waiting: Waiting) -> None:
        """`container`: empty if the whole pod waits."""
        super().__init__(f"{waiting.reason}: {waiting.message}")
        self.container = container
        self.waiting = waiting


@dataclass(frozen=True, slots=True)
class NodeTools:
    """What the pods of a node share."""

    runtime: RuntimeClient
    events: RuntimeEvents
    prober: Prober
    volumes: Volumes
    messages: TerminationMessages
    images: ImagePuller
    objects: ObjectSource
    claims: ClaimedVolumes
    tokens: Callable[[], PodTokens]
    """Those of one more pod."""
    certificates: Callable[[], PodCertificates]
    admissions: Admissions
    service_variables: Callable[[Object], dict[str, str]]
    """The variables a pod gets about services."""
    recorder: Recorder
    facts: NodeFacts
    clock: WallClock
    logs: LogDirectory


class PodActions:
    """The steps for one pod."""

    def __init__(self, tools: NodeTools) -> None:
        self._tools = tools

    def event(
        self, pod: Object, kind: str, reason: str, message: str, *, container: str = ""
    ) -> None:
        """Record an Event about the pod, or about one of its containers."""
        path = pod_spec.field_path(pod, container) if container else ""
        self._tools.recorder.event(pod, kind, reason, message, field_path=path)

    async def admit(self, pod: Object) -> Rejection | None:
        """Have the node take the pod, or return why it does not."""
        try:
            rejection = await self._tools.admissions.admit(pod)
        except (ApiError, TransportError) as error:
            raise ActionFailedError("", Waiting("ContainerCreating", str(error))) from None
        if rejection is not None:
            self.event(pod, WARNING, rejection.reason, rejection.message)
        return rejection

    async def prepare(
        self, pod: Object, objects: PodObjects, tokens: PodTokens, certificates: PodCertificates
    ) -> None:
        """Make the pod's volumes show what there is now."""
        pod = self._mountable(pod)
        if not pod["spec"].get("volumes"):
            return
        try:
            sources, shown, issued, claimed = await asyncio.gather(
                objects.read(),
                tokens.read(pod),
                certificates.read(pod),
                self._tools.claims.read(pod),
            )
            sources = replace(sources, tokens=shown, certificates=issued, volumes=claimed)
            self._tools.volumes.set_up(pod, sources, self._facts(()))
        except (MissingReferenceError, ApiError, TransportError) as error:
            self.event(pod, WARNING, "FailedMount", f"MountVolume.SetUp failed: {error}")
            raise ActionFailedError("", Waiting("ContainerCreating", str(error))) from None

    async def create_sandbox(self, pod: Object, attempt: int) -> None:
        """Make the sandbox and see it in the cache."""
        facts = self._tools.facts
        try:
            config = self._sandbox_config(pod, attempt)
            self._tools.logs.make(pod)
            handler = await self._tools.admissions.runtime_handler(pod) or facts.default_level
            sandbox_id = await self._tools.runtime.run_sandbox(config, handler)
            await self._tools.events.refresh(sandbox_id)
        except (RuntimeCallError, ApiError, TransportError, OSError, HostnameError) as error:
            message = f"Failed to create pod sandbox: {error}"
            self.event(pod, WARNING, "FailedCreatePodSandBox", message)
            raise ActionFailedError("", Waiting("ContainerCreating", message)) from None
        if facts.hollow:
            return
        if fields := unsupported_fields.ignored(pod, facts.lacking(handler)):
            self.event(
                pod, WARNING, "FieldsNotApplied", unsupported_fields.message(fields, handler)
            )
        resolves = facts.mounts_files_at(handler) and facts.dns.nameable
        if pod_dns.wants_cluster_dns(pod) and not resolves:
            self.event(pod, NORMAL, "ResolverNotMounted", NO_RESOLVER)
        if self._mountable(pod, handler) is not pod:
            self.event(pod, NORMAL, "ServiceAccountNotMounted", NO_TOKEN)

    async def start(
        self, pod: Object, start: Start, runtime: PodRuntime, pod_ips: tuple[str, ...]
    ) -> None:
        """Create and start a container, run its postStart hook, see it in the cache."""
        sandbox = runtime.sandboxes[0]
        pod = self._mountable(pod, sandbox.handler)
        spec = pod_spec.container(pod, start.name)
        if spec is None:
            raise ActionFailedError(start.name, Waiting("CreateContainerError", "not in the spec"))
        facts = self._tools.facts
        if fields := unsupported_fields.refused(pod, spec, facts.lacking(sandbox.handler)):
            message = unsupported_fields.message(fields, sandbox.handler)
            raise self._failed(pod, spec, "CreateContainerConfigError", message)
        try:
            if start.replaces:
                await self._tools.runtime.remove_container(start.replaces)
            sandbox_config = self._sandbox_config(pod, sandbox.attempt)
            image = await self._image(pod, spec, sandbox_config)
            config = await self._container_config(pod, spec, start.attempt, sandbox, pod_ips)
            security_context.complete(config.linux.security_context, image, facts.seccomp_directory)
            self._join_target(pod, spec, runtime, config)
            self._tools.logs.make(pod, start.name)
            container_id = await self._create(pod, spec, sandbox, config, sandbox_config)
            self._tools.logs.link(pod, start.name, container_id, config.log_path)
            await self._start(pod, spec, container_id)
            await self._post_start(pod, spec, container_id, pod_ips)
        except OSError as error:
            raise self._failed(pod, spec, "CreateContainerConfigError", str(error)) from None
        finally:
            await self._look(sandbox.id)

    async def kill(
        self,
        pod: Object,
        kill: Kill,
        sandbox_id: str,
        address: str,
        earlier: Sequence[asyncio.Task[None]],
    ) -> None:
        """preStop hook, SIGTERM, SIGKILL; returns when the container has ended.

        `earlier`: the kills that SIGTERM waits for.
        """
        self.event(pod, NORMAL, "Killing", kill.message, container=kill.name)
        loop = asyncio.get_running_loop()
        began = loop.time()
        spec = pod_spec.container(pod, kill.name) or {"name": kill.name}
        hook = (spec.get("lifecycle") or {}).get("preStop") if kill.grace else None
        if hook:
            target = Target(kill.container_id, spec, address)
            answer = await self._tools.prober.ask(hook, target, kill.grace)
            if not answer.success:
                self.event(
                    pod, WARNING, "FailedPreStopHook", f"PreStopHook failed: {answer.output}"
                )
        if earlier:
            await asyncio.wait(earlier, timeout=max(0.0, kill.grace - (loop.time() - began)))
        least = HOOK_MARGIN if hook or earlier else 0.0
        grace = max(least, kill.grace - (loop.time() - began))
        try:
            await self._tools.runtime.stop_container(kill.container_id, grace)
        except RuntimeCallError as error:
            if not error.not_found:
                raise
        finally:
            await self._look(sandbox_id)

    async def stop_sandbox(self, sandbox_id: str) -> None:
        await self._tools.runtime.stop_sandbox(sandbox_id)
        await self._look(sandbox_id)

    async def remove_container(self, container_id: str, log_path: str) -> None:
        """Remove a container that ended long ago, and its log."""
        await self._tools.runtime.remove_container(container_id)
        if log_path:
            self._tools.logs.remove(Path(log_path))

    async def remove_sandboxes(self, sandbox_ids: list[str]) -> None:
        for sandbox_id in sandbox_ids:
            await self._tools.runtime.remove_sandbox(sandbox_id)
            await self._tools.events.refresh(sandbox_id)

    async def clean_up(self, pod: Object, sandbox_ids: list[str]) -> None:
        """Remove everything that is left of a pod that is gone."""
        await self.remove_sandboxes(sandbox_ids)
        self._tools.volumes.tear_down(meta.uid(pod))
        self._tools.logs.remove_pod(pod)

    def _sandbox_config(self, pod: Object, attempt: int) -> cri.PodSandboxConfig:
        logs = str(self._tools.logs.of(pod))
        config = container_config.sandbox(pod, attempt, logs, self._tools.facts.dns)
        config.linux.resources.CopyFrom(linux_resources.of_sandbox(pod, self._tools.facts))
        return config

    def _mountable(self, pod: Object, handler: str = "") -> Object:
        """The pod without what it got unasked, where the node cannot give it."""
        if self._tools.facts.hollow:
            return pod_spec.without_volumes(pod)
        mounts = self._tools.facts.mounts_files_at(handler)
        return pod if mounts else pod_spec.without_api_access(pod)

    def _facts(self, pod_ips: tuple[str, ...]) -> PodFacts:
        facts = self._tools.facts
        return PodFacts(pod_ips, facts.host_ips, facts.allocatable)

    async def _image(self, pod: Object, spec: Object, sandbox: cri.PodSandboxConfig) -> cri.Image:
        """Have the image, and see that it may run. Raises ActionFailedError."""
        if not spec.get("image"):
            return cri.Image()
        name = spec["name"]

        def report(kind: str, reason: str, message: str) -> None:
            self.event(pod, kind, reason, message, container=name)

        try:
            image = await self._tools.images.ensure(pod, spec, sandbox, report)
        except ImagePullError as error:
            waiting = Waiting(error.reason, str(error))
            raise ActionFailedError(name, waiting) from None
        if problem := security_context.breaks_non_root(pod, spec, image):
            raise self._failed(pod, spec, "CreateContainerConfigError", problem)
        return image

    async def _container_config(
        self, pod: Object, spec: Object, attempt: int, sandbox: Sandbox, pod_ips: tuple[str, ...]
    ) -> cri.ContainerConfig:
        try:
            wanted = list(references.of_environment(spec))
            sources = references.Sources()
            if wanted:
                sources = await self._tools.objects.read(meta.namespace(pod), wanted)
            inputs = EnvironmentInputs(
                sources, self._tools.service_variables(pod), self._facts(pod_ips)
            )
            variables = environment.build(pod, spec, inputs)
            mounts = self._tools.volumes.mounts(pod, spec, variables)
            if self._tools.facts.mounts_files_at(sandbox.handler):
                mounts += self._tools.messages.mount(pod, spec, attempt)
                hosts = pod_dns.hosts_file(pod, pod_ips, self._tools.facts.dns)
                mounts += self._tools.volumes.hosts_mount(pod, spec, hosts)
        except (MissingReferenceError, ApiError, TransportError, OSError) as error:
            raise self._failed(pod, spec, "CreateContainerConfigError", str(error)) from None
        config = container_config.container(pod, spec, attempt, variables, mounts)
        linux_resources.add_to(config, pod, spec, self._tools.facts)
        return config

    def _join_target(
        self, pod: Object, spec: Object, runtime: PodRuntime, config: cri.ContainerConfig
    ) -> None:
        """An ephemeral container sees the processes of the container that it is to debug."""
        name = spec.get("targetContainerName")
        if not name:
            return
        target = runtime.newest(name)
        if target is None or not target.running:
            text = f"unable to find target container {name}"
            raise self._failed(pod, spec, "CreateContainerConfigError", text)
        options = config.linux.security_context.namespace_options
        options.pid, options.target_id = cri.TARGET, target.id

    async def _create(
        self,
        pod: Object,
        spec: Object,
        sandbox: Sandbox,
        config: cri.ContainerConfig,
        sandbox_config: cri.PodSandboxConfig,
    ) -> str:
        try:
            created = await self._tools.runtime.create_container(sandbox.id, config, sandbox_config)
        except RuntimeCallError as error:
            # A runtime that finds only now that an image is unusable puts the reason in front.
            reason, text = "CreateContainerError", str(error)
            if text.startswith("ErrImagePull: "):
                reason, text = "ErrImagePull", text.removeprefix("ErrImagePull: ")
            raise self._failed(pod, spec, reason, text) from None
        self.event(
            pod, NORMAL, "Created", f"Created container: {spec['name']}", container=spec["name"]
        )
        return created

    async def _start(self, pod: Object, spec: Object, container_id: str) -> None:
        try:
            await self._tools.runtime.start_container(container_id)
        except RuntimeCallError as error:
            raise self._failed(pod, spec, "RunContainerError", str(error)) from None
        self.event(
            pod, NORMAL, "Started", f"Started container {spec['name']}", container=spec["name"]
        )

    async def _post_start(
        self, pod: Object, spec: Object, container_id: str, pod_ips: tuple[str, ...]
    ) -> None:
        hook = (spec.get("lifecycle") or {}).get("postStart")
        if not hook:
            return
        target = Target(container_id, spec, next(iter(pod_ips), ""))
        answer = await self._tools.prober.ask(hook, target, POST_START_LIMIT)
        if answer.success:
            return
        self.event(
            pod,
            WARNING,
            "FailedPostStartHook",
            f"PostStartHook failed: {answer.output}",
            container=spec["name"],
        )
        self.event(
            pod,
            NORMAL,
            "Killing",
            f"FailedPostStartHook: stopping {spec['name']}",
            container=spec["name"],
        )
        await self._tools.runtime.stop_container(container_id, pod_spec.grace_period(pod))
        raise ActionFailedError(spec["name"], Waiting("PostStartHookError", answer.output))

    def _failed(self, pod: Object, spec: Object, reason: str, text: str) -> ActionFailedError:
        self.event(pod, WARNING, "Failed", f"Error: {text}", container=spec["name"])
        return ActionFailedError(spec["name"], Waiting(reason, text))

    async def _look(self, sandbox_id: str) -> None:
        """See what a call did. A runtime that does not answer will be listed when it is back."""
        try:
            await self._tools.events.refresh(sandbox_id)
        except RuntimeCallError as error:
            log.warning("cannot look at sandbox %s: %s", sandbox_id, error)
