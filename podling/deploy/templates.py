"""Makes the pod template of a service. Pure."""

import math
from collections.abc import Mapping

import orjson

from podling.deploy import addresses, model, shell_commands
from podling.deploy.model import APP, Project, Service
from podling.deploy.own_objects import INSTANCE, NAME, Secrets, literal, present
from podling.kube.objects import compose_annotations as notes
from podling.kube.objects.meta import Object
from podling.kube.objects.project_labels import TOGETHER, WRITES
from podling.kube.objects.project_users import LIMITED

PRE_STOP_SECONDS = 5
PROBE_SECONDS_MAX = 5
_SEEDS = "/run/podling/seeds"


class Template:
    def __init__(
        self, project: Project, service: Service, images: Mapping[str, str], secrets: Secrets
    ) -> None:
        self._project = project
        self._service = service
        self._images = images
        self._secrets = secrets
        self.selector = {NAME: service.name, INSTANCE: project.name}
        self._ends = service.is_job or bool(service.schedule)
        self._volumes: dict[object, Object] = {}
        self._mounts: list[Object] = []
        self._fills: dict[str, str] = {}

    def made(self) -> Object:
        service = self._service
        self._mount_claims()
        self._mount_files()
        only = self._container() | present(volumeMounts=self._mounts)
        # The pause lets traffic move to the new pod. Without one, it would only lengthen the
        # outage.
        pause = 0 if service.stops_first or self._ends or not service.ports else PRE_STOP_SECONDS
        pre_stop = {"sleep": {"seconds": pause}} if pause else None
        only |= present(lifecycle=present(preStop=pre_stop, stopSignal=service.stop_signal))
        spec = {
            "containers": [only],
            "automountServiceAccountToken": False,
            "enableServiceLinks": False,  # A variable such as DB_PORT would mislead programs.
            "terminationGracePeriodSeconds": service.grace_seconds + pause,
        } | present(
            volumes=[*self._volumes.values()],
            # As PID 1, Node.js would survive the SIGTERM that its own handler raises again.
            shareProcessNamespace=bool(service.build) if service.init is None else service.init,
            os={"name": "linux"} if service.stop_signal else None,
            restartPolicy="Never" if self._ends else None,
        )
        labels = self.selector | {WRITES + each: self._sharing(each) for each in service.written}
        if group := self._group():
            labels[TOGETHER] = group
        metadata = present(labels=labels, annotations=self._annotations())
        return {"metadata": metadata, "spec": spec | service.pod | self._scheduling()}

    def _annotations(self) -> Object:
        service = self._service
        ulimits = ",".join(f"{name}={each}" for name, each in sorted(service.ulimits.items()))
        found = {}
        if service.code_at != APP:
            found[notes.CODE_AT] = service.code_at
        if service.is_code_read_only:
            found[notes.CODE_READ_ONLY] = "true"
        if self._fills:
            found[notes.FILL_VOLUMES] = orjson.dumps(self._fills).decode()
        if service.may_complete and not self._ends:
            found[notes.MAY_COMPLETE] = "true"
        if service.build:
            found[notes.SIGNAL_ALL] = "true"
        if service.aliases:
            found[notes.OWN_NAMES] = ",".join([service.name, *addresses.aliases(service)])
        if not self._user_ids():
            found[notes.USER] = service.user
        found |= {notes.ULIMITS: ulimits, LIMITED: "true"}
        return {name: str(value) for name, value in found.items() if value}

    def _user_ids(self) -> list[int]:
        parts = self._service.user.split(":")
        return [*map(int, parts)] if all(each.isdecimal() for each in parts) else []

    def _sharing(self, claim: str) -> str:
        writers = [each for each in self._project.services if claim in each.written]
        return "true" if len(writers) == 1 and self._service.stops_first else "shared"

    def _group(self) -> str:
        """Return the label value that keeps pods with shared volumes on one node, or "" if this pod
        needs none.

        The label is needed if several services are linked through several volumes, which the
        scheduler could otherwise create on different nodes.
        """
        mounted = [{claim.name for claim in each.claims} for each in self._project.services]
        claims = {each.name for each in self._service.claims}
        while (wider := claims.union(*(each for each in mounted if each & claims))) != claims:
            claims = wider
        users = [each for each in mounted if each & claims]
        return min(claims) if len(claims) > 1 and len(users) > 1 else ""

    def _scheduling(self) -> Object:
        service, affinity = self._service, {}
        if service.written and service.stops_first:
            # Recreate covers only rollouts: an evicted pod is replaced while it still runs.
            sole = [{WRITES + it: "true"} for it in service.written if self._sharing(it) == "true"]
            affinity["podAntiAffinity"] = _required(sole or [self.selector], "kubernetes.io/os")
        if group := self._group():
            affinity["podAffinity"] = _required([{TOGETHER: group}], "kubernetes.io/hostname")
        if service.claims or self._ends:
            return present(affinity=affinity)
        spread = {
            "maxSkew": 1,
            "topologyKey": "kubernetes.io/hostname",
            "whenUnsatisfiable": "DoNotSchedule",
            "nodeTaintsPolicy": "Honor",
            "labelSelector": {"matchLabels": self.selector},
            "matchLabelKeys": ["pod-template-hash"],
        }
        return {"topologySpreadConstraints": [spread]}

    def _container(self) -> Object:
        service = self._service
        command, args = service.entrypoint, service.command
        if service.build:
            command, args = shell_commands.with_exec([*command, *args]), ()
        key = service.built.key if service.built else service.build
        user = dict(zip(("runAsUser", "runAsGroup"), self._user_ids(), strict=False))
        return service.container | present(
            name=service.name,
            image=self._images[key] if key else str(service.image),
            command=[literal(str(each)) for each in command],
            args=[literal(str(each)) for each in args],
            workingDir=str(service.working_dir),
            ports=[{"containerPort": it.number, "protocol": it.protocol} for it in service.ports],
            readinessProbe=None if self._ends else self._probe(),
            resources=service.resources,
            securityContext=user | service.security,
        )

    def _probe(self) -> Object | None:
        if check := self._service.healthcheck:
            return {
                "exec": {"command": [literal(str(each)) for each in check.command]},
                "periodSeconds": min(math.ceil(check.interval), PROBE_SECONDS_MAX),
                "timeoutSeconds": math.ceil(check.timeout),
                "failureThreshold": check.retries,
            }
        port = addresses.awaited_port(self._project, self._service)
        return {"tcpSocket": {"port": port}, "periodSeconds": 1} if port else None

    def _mount(
        self, prefix: str, identity: object, source: Object, target: str, **how: object
    ) -> None:
        volume = {"name": f"{prefix}-{len(self._volumes)}", **source}
        name = self._volumes.setdefault((prefix, identity), volume)["name"]
        self._mounts.append({"name": name, "mountPath": target} | present(**how))

    def _mount_packed(self, image: str, target: str, part: str = ".") -> None:
        inside = f"{APP}/{part}".removesuffix("/.").lstrip("/")
        self._mount(
            "code", image, {"image": {"reference": image}}, target, readOnly=True, subPath=inside
        )

    def _mount_claims(self) -> None:
        for claim in self._service.claims:
            source = {"persistentVolumeClaim": {"claimName": claim.name}}
            self._mount("volume", claim.name, source, claim.target, readOnly=not claim.is_written)
            if claim.is_written and (seed := self._images.get(model.seed_key(claim))):
                self._fills[claim.target] = f"{_SEEDS}/{len(self._fills)}"
                self._mount_packed(seed, self._fills[claim.target])
            elif claim.is_written and claim.is_filled:
                self._fills[claim.target] = claim.target

    def _mount_files(self) -> None:
        service = self._service
        for target, files in service.mounts:
            keyed = {f"file-{at}": each for at, each in enumerate(files.items())}
            items = [
                {"key": key, "path": path or "file", "mode": 0o755 if file.is_program else 0o644}
                for key, (path, file) in keyed.items()
            ]
            content = {key: file.content for key, (_, file) in keyed.items()}
            secret = present(
                secretName=self._secrets.add(f"{service.name}-files", content), items=items
            )
            self._mount(
                "files",
                target,
                {"secret": secret},
                target,
                readOnly=True,
                subPath="file" if "" in files else None,
            )
        for target, directory, part in service.packed_mounts:
            self._mount_packed(self._images[directory], target, part)
        for target, size in service.memory_mounts.items():
            self._mount(
                "memory", target, {"emptyDir": present(medium="Memory", sizeLimit=size)}, target
            )


def _required(labels: list[dict[str, str]], topology: str) -> Object:
    terms = [{"labelSelector": {"matchLabels": each}, "topologyKey": topology} for each in labels]
    return {"requiredDuringSchedulingIgnoredDuringExecution": terms}
