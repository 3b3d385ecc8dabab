"""Starts one container: images, configuration, CreateContainer, StartContainer, postStart."""

import asyncio
import resource
from functools import partial

from podling.aiokit.system import os_errors
from podling.kube.client.transport import TransportError
from podling.kube.objects import meta
from podling.kube.objects.errors import ApiError
from podling.kube.objects.meta import Object
from podling.node import container_notes, lasting_volumes, real_images
from podling.node.cripb import api_pb2 as cri
from podling.node.images.logins import Credentials
from podling.node.kubelet.containers import (
    compose_settings,
    container_config,
    environment,
    linux_resources,
    pod_dns,
    pull_secrets,
    references,
    security_context,
    unsupported_fields,
)
from podling.node.kubelet.containers.environment import EnvironmentInputs
from podling.node.kubelet.containers.references import MissingReferenceError
from podling.node.kubelet.cri.runtime_client import RuntimeCallError
from podling.node.kubelet.planning import pod_spec, pod_status
from podling.node.kubelet.planning.pod_plan import Kill, Start
from podling.node.kubelet.planning.pod_view import PodView, Waiting
from podling.node.kubelet.planning.start_failures import LEASE_EXPIRED, PULL_ERROR
from podling.node.kubelet.pods import user_namespaces
from podling.node.kubelet.pods.image_puller import ImagePullError
from podling.node.kubelet.pods.node_tools import NORMAL, WARNING, ActionFailedError, NodeTools
from podling.node.kubelet.pods.pod_actions import PodActions
from podling.node.kubelet.pods.start_objects import StartObjects
from podling.node.kubelet.probes.prober import Target
from podling.node.kubelet.volumes import volume_files

CONFIG_ERROR = "CreateContainerConfigError"
POST_START_LIMIT = 600.0
"""The timeout of a postStart hook, in seconds."""
MANY_VARIABLES = 5000
"""The number of variables above which a container is started in steps, with rests between them."""
REST = 0.1
"""The seconds for which the node does other work before each of those steps."""


class ContainerStart:
    """Carries out a planned `Start` in the pod's newest sandbox."""

    def __init__(
        self, tools: NodeTools, view: PodView, start: Start, objects: StartObjects
    ) -> None:
        self._tools = tools
        self._start = start
        self._read = partial(objects.read, restart=start.restart)
        self._view = view
        self._sandbox = view.runtime.sandboxes[0]
        self._pod = tools.mountable(view.pod, self._sandbox.handler)
        self._spec = pod_spec.container(self._pod, start.name) or {}
        self._addresses = pod_status.pod_ips(view, tools.facts.host_ips)
        self._sandbox_config = tools.sandbox_config(self._pod, self._sandbox.attempt)
        self._event = partial(tools.event, self._pod, container=start.name)
        self._tolerates = partial(tools.tolerates, self._pod, start.name)
        self._is_large = False

    async def run(self, *, refresh: bool = True) -> None:
        """Start the container, and with `refresh` wait until the cache has it.

        A failure is recorded as an Event, and raises ActionFailedError.
        """
        tools, pod, handler = self._tools, self._pod, self._sandbox.handler
        if fields := unsupported_fields.refused(pod, self._spec, tools.facts.lacking(handler)):
            raise self._failed(CONFIG_ERROR, unsupported_fields.message(fields, handler))
        try:
            self._check_leases()
            if self._start.replaces:
                if not await tools.runtime.never_started(self._start.replaces):
                    return  # An interrupted start has taken place after all.
                await tools.runtime.remove_container(self._start.replaces)
            image = compose_settings.with_user(pod, await self._pull(self._spec))
            if problem := security_context.breaks_non_root(pod, self._spec, image):
                raise self._failed(CONFIG_ERROR, problem)
            variables = await self._environment()
            pin = tools.facts.mounts_files_at(handler)
            async with tools.volumes.mounted(pod, self._spec, variables, pin=pin) as mounts:
                await self._complete(mounts)
                await self._rest()
                config = self._config(image, variables, mounts)
                await self._rest()
                container_id = await self._create(config)
                await self._rest()
                self._check_leases()
                await self._run(container_id)
            await self._post_start(container_id)
        except (MissingReferenceError, ApiError, TransportError, OSError) as error:
            raise self._failed(CONFIG_ERROR, os_errors.describe(error)) from None
        finally:
            if refresh:
                await tools.refresh(self._sandbox.id)

    def _check_leases(self) -> None:
        if why := self._tools.volumes.why_fenced(meta.uid(self._pod)):
            raise ActionFailedError(Waiting(LEASE_EXPIRED, why))

    async def _rest(self) -> None:
        """Keep the long steps of a node's large containers apart, since none of them waits."""
        if self._is_large:
            async with self._tools.large_starts:
                await asyncio.sleep(REST)

    async def _pull(self, spec: Object) -> cri.Image:
        wanted = self._image_spec(spec)
        wanted.runtime_handler = self._sandbox.handler
        credentials = await self._credentials(wanted.image)
        try:
            return await self._tools.images.ensure(
                credentials, spec, self._sandbox_config, wanted, self._event
            )
        except ImagePullError as error:
            raise ActionFailedError(Waiting(error.reason, str(error))) from None

    async def _credentials(self, image: str) -> list[Credentials]:
        secrets = pull_secrets.of_pod(self._pod)
        if not secrets:
            return []
        try:
            found = await self._read(secrets)
        except ApiError, TransportError:
            return []  # The registry says whether they were needed.
        if missing := [one.name for one in secrets if (one.kind, one.name) not in found.objects]:
            text = f"Unable to retrieve some image pull secrets ({', '.join(missing)})"
            self._event(WARNING, "FailedToRetrieveImagePullSecret", text)
        return pull_secrets.credentials(image, secrets, found)

    def _image_spec(self, spec: Object) -> cri.ImageSpec:
        name = spec.get("image", "")
        notes = lasting_volumes.annotations(self._tools.volumes.lasting(self._pod, spec))
        last = self._view.last_image_id(self._start.name, name)
        if real_images.is_real(name, last):
            notes[real_images.ANNOTATION] = "true"
        elif last == real_images.program_id(name):
            notes[real_images.PROGRAM_ANNOTATION] = "true"
        return cri.ImageSpec(image=name, user_specified_image=name, annotations=notes)

    async def _environment(self) -> dict[str, str]:
        tools, pod = self._tools, self._pod
        sources = await self._read(references.of_environment(self._spec))
        self._is_large = environment.count(self._spec, sources) > MANY_VARIABLES
        await self._rest()
        inputs = EnvironmentInputs(
            sources,
            tools.service_variables(pod),
            tools.pod_facts(self._addresses),
            partial(tools.volumes.read, pod),
            self._tolerates,
        )
        return environment.build(pod, self._spec, inputs)

    async def _complete(self, mounts: list[cri.Mount]) -> None:
        """Complete the volume mounts with what depends on the runtime, such as image volumes."""
        volumes = {volume["name"]: volume for volume in self._pod["spec"].get("volumes") or ()}
        for entry, mount in zip(self._spec.get("volumeMounts") or (), mounts, strict=False):
            if source := volumes[entry["name"]].get("image"):
                wanted = {"image": source["reference"], "imagePullPolicy": source.get("pullPolicy")}
                mount.image.image = (await self._pull(wanted)).id
            recursive = entry.get("recursiveReadOnly", "Disabled")
            mount.recursive_read_only = recursive != "Disabled" and any(
                each["name"] == self._sandbox.handler
                and each["features"]["recursiveReadOnlyMounts"]
                for each in self._tools.facts.runtime_handlers
            )
            if recursive == "Enabled" and not mount.recursive_read_only:
                raise MissingReferenceError(
                    f'volume "{entry["name"]}" requested recursive read-only mode, but it is not '
                    "supported by the runtime"
                )

    def _config(
        self, image: cri.Image, variables: dict[str, str], mounts: list[cri.Mount]
    ) -> cri.ContainerConfig:
        tools, pod, spec, attempt = self._tools, self._pod, self._spec, self._start.attempt
        config = container_config.container(pod, spec, attempt, variables, mounts)
        config.image.MergeFrom(self._image_spec(spec))
        config.image.image_ref = image.id
        if compose_settings.keeps_files(pod):
            kept = tools.volumes.kept_files(meta.uid(pod)) / spec["name"]
            config.annotations[container_notes.KEPT_FILES] = str(kept)
        linux_resources.add_to(config, pod, spec, tools.facts)
        if tools.facts.mounts_files_at(self._sandbox.handler):
            hosts = pod_dns.hosts_file(pod, self._addresses, tools.facts.dns)
            config.mounts.extend(tools.messages.mount(pod, spec, attempt))
            config.mounts.extend(tools.volumes.hosts_mount(pod, spec, hosts))
            config.devices.extend(tools.volumes.devices(pod, spec))
        self._report_compose_settings()
        for path in volume_files.nested_files(pod, spec):
            self._tolerates(f"the file {path} is mounted inside a ConfigMap or Secret")
        user_namespaces.apply_to_container(self._sandbox_config, config)
        context = config.linux.security_context
        added = context.capabilities.add_capabilities
        for each in [name for name in added if name.upper().startswith("CAP_")]:
            if not self._tolerates(f"containerd ignores the capability {each}; omit CAP_"):
                added.remove(each)
        security_context.complete(context, image, tools.facts.seccomp_directory)
        # An ephemeral container sees the processes of the container that it is to debug.
        if name := spec.get("targetContainerName"):
            target = self._view.runtime.newest(name)
            if target is None or not target.running:
                raise MissingReferenceError(f"unable to find target container {name}")
            context.namespace_options.pid = cri.TARGET
            context.namespace_options.target_id = target.id
        return config

    def _report_compose_settings(self) -> None:
        """Say what this node cannot give the container of that which its annotations ask for."""
        pod = self._pod
        needing = compose_settings.needing_own_runtime(pod)
        if needing and not self._tools.facts.capabilities:
            text = f"Only Podling's own runtime applies the annotations {', '.join(needing)}"
            self._event(WARNING, "FieldsNotApplied", text)
        if limits := compose_settings.ulimits(pod):
            number = compose_settings.LIMITS.index
            of_node = {name: resource.getrlimit(number(name))[1] for name in limits}
            if text := compose_settings.capped(pod, of_node):
                self._event(WARNING, "UlimitsCapped", text)
        has_hosts = self._tools.facts.mounts_files_at(self._sandbox.handler)
        if compose_settings.own_names(pod) and not has_hosts:
            text = "Without its own /etc/hosts, the pod's names lead to it only once it is ready"
            self._event(NORMAL, "OwnNamesNotApplied", text)

    async def _create(self, config: cri.ContainerConfig) -> str:
        tools, name = self._tools, self._start.name
        tools.logs.make(self._pod, name)
        try:
            created = await tools.runtime.create_container(
                self._sandbox.id, config, self._sandbox_config
            )
        except RuntimeCallError as error:
            # A runtime that finds only now that an image is unusable puts the reason in front.
            text = str(error).removeprefix(f"{PULL_ERROR}: ")
            reason = "CreateContainerError" if text == str(error) else PULL_ERROR
            raise self._failed(reason, text) from None
        self._event(NORMAL, "Created", f"Created container: {name}")
        tools.logs.link(self._pod, name, created, config.log_path)
        return created

    async def _run(self, container_id: str) -> None:
        try:
            await self._tools.runtime.start_container(container_id)
        except RuntimeCallError as error:
            raise self._failed("RunContainerError", str(error)) from None
        # The fence may not have seen it.
        if await self._tools.volumes.why_fenced_after_start(meta.uid(self._pod)):
            await self._tools.runtime.stop_container(container_id, 0)
            self._check_leases()
        self._event(NORMAL, "Started", f"Started container {self._start.name}")

    async def _post_start(self, container_id: str) -> None:
        hook = (self._spec.get("lifecycle") or {}).get("postStart")
        if not hook:
            return
        target = Target(container_id, self._spec, next(iter(self._addresses), ""))
        answer = await self._tools.prober.run_hook(hook, target, POST_START_LIMIT)
        if answer.success:
            return
        self._event(WARNING, "FailedPostStartHook", f"PostStartHook failed: {answer.output}")
        grace = pod_spec.grace_period(self._pod)
        kill = Kill(container_id, self._start.name, grace, "FailedPostStartHook")
        await PodActions(self._tools).kill(self._pod, kill, self._sandbox.id, target.address, ())
        raise ActionFailedError(Waiting("PostStartHookError", answer.output))

    def _failed(self, reason: str, text: str) -> ActionFailedError:
        self._event(WARNING, "Failed", f"Error: {text}")
        return ActionFailedError(Waiting(reason, text))
