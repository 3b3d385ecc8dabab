"""Reads the services of a compose project, and collects an error message for each mistake."""

import os
import posixpath
from collections.abc import Callable, Collection, Mapping
from functools import partial
from pathlib import Path
from typing import Any, Final

from podling.aiokit.text.similar_names import nearest
from podling.deploy import model, variables
from podling.deploy.model import File, Mount, Service
from podling.deploy.reading import compose_runtime, procfile, volume_settings
from podling.deploy.reading import compose_values as values
from podling.deploy.reading.builds import Build
from podling.deploy.reading.compose_files import SECTIONS, ComposeFiles
from podling.deploy.reading.compose_volumes import Claims, Volumes

IGNORED: Final = frozenset(
    {"labels", "annotations", "logging", "attach", "platform", "pull_policy", "develop"}
    | {"cpu_shares", "memswap_limit", "mem_swappiness"}
)
"""The keys of a Compose service that are ignored, since they do not affect how it behaves."""
_READ_ELSEWHERE: Final = frozenset({"profiles", "links", "volumes_from", "entrypoint", "command"})
_OTHERWISE: Final = "remove it, or add its equivalent to the manifests of --dry-run"
_KEYS_OF_SECTIONS: Final = {
    "volumes": ("driver",),
    "networks": ("driver", "driver_opts", "attachable", "internal", "ipam", "enable_ipv6"),
    "secrets": ("file", "environment"),
    "configs": ("file", "environment", "content"),
}
ImageVolumes = Callable[[str], Collection[str] | None]
"""A function that returns the paths that an image declares as `VOLUME`s, or None if the image
cannot be inspected.
"""


class ComposeProject:
    """Turns the merged compose files into `Service`s.

    Mistakes are not raised, but added to `file.problems`.
    """

    def __init__(
        self,
        file: ComposeFiles,
        claims: Claims,
        own_files: Collection[Path],
        *,
        builds: bool = False,
    ) -> None:
        """`own_files` are the paths that refer to the project's `.env` file."""
        self.file = file
        self.claims = claims
        self.own_files = own_files
        self.builds = builds
        self.active: dict[str, dict[str, Any]] = {}
        self._readers: dict[str, _ServiceReader] = {}

    def services(self, profiles: Collection[str], deployed: Collection[str]) -> list[Service]:
        """Return the services that are active with these profiles.

        If no profile is chosen, a service with ports or a healthcheck stays active if it is already
        `deployed`, since Compose would leave it running.
        """
        for key, value in self.file.top.items():
            with self.file.at(key):
                self._check_section(key, value)
        inactive = set[str]()
        for name, given in self.file.section("services").items():
            with self.file.at(f"services.{name}"):
                own = values.names(values.mapping(given).get("profiles"))
                is_server = values.mapping(given).keys() & {"ports", "expose", "healthcheck"}
                stays = is_server and not profiles and model.service_name(name) in deployed
                if not own or stays or "*" in profiles or own.keys() & {*profiles}:
                    self.active[name] = {
                        k: v for k, v in values.mapping(given).items() if v is not None
                    }
                else:
                    inactive.update(own)
        if inactive and not self.active:
            self.file.problems.append(
                "every service is in a profile that is not chosen; choose with --profile or "
                f"COMPOSE_PROFILES among: {', '.join(sorted(inactive))}"
            )
        self._share_builds()
        self._readers = {name: _ServiceReader(self, name) for name in self.active}
        # Writers go first: if one makes a folder a volume, its readers must mount that volume too.
        for reader in sorted(self._readers.values(), key=lambda each: each.reads_folders):
            reader.read()
        for name, reader in self._readers.items():
            self._link(name, reader.service)
        for reader in self._readers.values():
            service = reader.service
            service.is_job = any(service.name in each.jobs for each in self._readers.values())
            service.may_complete &= not (service.ports or service.healthcheck or service.is_job)
        return [each.service for each in self._readers.values()]

    def keep_image_volumes(self, volumes_of: ImageVolumes) -> None:
        for reader in self._readers.values():
            if not (reader.service.is_job or reader.service.schedule):
                reader.keep_image_volumes(volumes_of)

    def _check_section(self, key: str, value: Any) -> None:
        if key in _KEYS_OF_SECTIONS:
            for name, each in values.mapping(value).items():
                with self.file.at(f"{key}.{name}"):
                    given = values.mapping(
                        each, (*_KEYS_OF_SECTIONS[key], "name", "labels", "external")
                    )
                    if given.get("driver", "local") not in ("local", "bridge", "overlay"):
                        raise ValueError("`driver` is not supported; remove it")
                    if str(given.get("external", "false")).lower() not in ("false", "no"):
                        raise ValueError(
                            "`external` is not supported, since projects share nothing; remove it"
                        )
                    if key == "volumes":
                        volume_settings.annotations(each)
        elif key in SECTIONS:
            values.mapping(value)
        elif key not in ("name", "version") and not key.startswith("x-"):
            raise ValueError("this top-level key is not supported; remove it")

    def _share_builds(self) -> None:
        """Copy the `build` of a service to the other services that use the image
        which it builds.
        """
        builders = [each for each in self.active.values() if "build" in each and "image" in each]
        builds = {str(each["image"]).removesuffix(":latest"): each["build"] for each in builders}
        for given in self.active.values():
            if (image := str(given.get("image")).removesuffix(":latest")) in builds:
                given.setdefault("build", builds[image])

    def _link(self, name: str, service: Service) -> None:
        given = self.active[name]
        with self.file.at(f"services.{name}.links"):
            for each in values.items(given.get("links", [])):
                other, alias = self._other(each)
                if alias:
                    other.aliases.append(alias)
                service.needs.append(other.name)
        with self.file.at(f"services.{name}.volumes_from"):
            for each in values.items(given.get("volumes_from", [])):
                other, mode = self._other(each)
                free = [it for it in other.claims if it.target not in service.targets]
                service.claims += [
                    it._replace(is_written=it.is_written and mode != "ro") for it in free
                ]
                service.mounts += other.mounts
                service.packed_mounts += other.packed_mounts
                service.needs.append(other.name)

    def _other(self, value: Any) -> tuple[Service, str]:
        name, _, rest = values.text(value).partition(":")
        if name not in self._readers:
            raise ValueError(f"{name} is not a service")
        return self._readers[name].service, rest


class _ServiceReader:
    def __init__(self, project: ComposeProject, name: str) -> None:
        self._project = project
        self._file = project.file
        self._files = project.file.files
        self._given = project.active[name]
        self._place = f"services.{name}"
        self.service = Service(model.service_name(name), aliases=[name], may_complete=True)
        self._volumes = Volumes(project.file, project.claims, self.service)
        self._build: Build | None = None
        self.jobs: set[str] = set()
        """The services whose completion this one waits for."""

    @property
    def reads_folders(self) -> bool:
        return any(each in str(self._given.get("volumes")) for each in (":ro", "read_only"))

    def read(self) -> None:
        readers = self._readers()
        self._read("command", self._command)
        for key in [*filter(self._given.__contains__, readers)]:
            self._read(key, partial(readers[key], self._given[key]))
        if self._build and not (self._file.problems or self.service.built):
            with self._file.at(f"{self._place}.build"), self._build.naming_the_builder():
                self._build.finish()
        for key in self._given.keys() - readers.keys() - IGNORED - _READ_ELSEWHERE:
            if not key.startswith("x-"):
                near = nearest(key, [*readers, *_READ_ELSEWHERE])
                remedy = f"did you mean `{near}`?" if near else _OTHERWISE
                self._file.problems.append(f"{self._place}.{key}: it is not supported; {remedy}")
        if not self._given.get("image") and "build" not in self._given:
            self._file.problems.append(f"{self._place}: a service needs `image` or `build`")
        if self.service.limits_pids:
            self._file.notes.append(
                f"the limit on the processes of {self.service.name} is not enforced, because "
                "Kubernetes has only the node's podPidsLimit, which is the same for every pod"
            )
        if "networks" not in self._given:
            self._read("networks", partial(self._networks, ["default"]))
        if self._build and self.service.ports:  # The Dockerfile says which port it is mainly for.
            exposed = self._build.stage.exposed
            self.service.ports.sort(key=lambda each: each.number not in exposed)

    def keep_image_volumes(self, volumes_of: ImageVolumes) -> None:
        own = self._build.stage.volumes if self._build else []
        image = self.service.base if self.service.built else self.service.image
        self._volumes.imply(volumes_of(image) if image not in ("", "scratch") else (), own)

    def _read(self, key: str, read: Callable[[], None]) -> None:
        with self._file.at(f"{self._place}.{key}"):
            read()

    def _readers(self) -> dict[str, Callable[[Any], None]]:
        """Return the function that reads each key of a service, in the order in which they must
        run.
        """
        return {
            "build": self._read_build,
            "image": self._image,
            "environment": self._environment,
            "env_file": self._env_files,
            "ports": partial(self._ports, is_published=True),
            "expose": partial(self._ports, is_published=False),
            "volumes": self._read_volumes,
            "secrets": partial(self._given_files, "secrets", "/run/secrets"),
            "configs": partial(self._given_files, "configs", "/"),
            "depends_on": self._depends_on,
            "networks": self._networks,
            **{key: partial(read, self.service) for key, read in compose_runtime.READERS.items()},
        }

    def _words(self, key: str) -> list[str] | None:
        return values.words(self._given[key]) if key in self._given else None

    def _command(self) -> None:
        entrypoint, command = self._words("entrypoint"), self._words("command") or []
        if entrypoint in ([], [""]):  # An empty entrypoint turns off that of the image.
            self.service.entrypoint, self.service.command = command, []
        else:
            self.service.entrypoint, self.service.command = entrypoint or [], command

    def _image(self, value: Any) -> None:
        if "build" not in self._given:
            self.service.image = values.text(value)

    def _read_build(self, value: Any) -> None:
        own = self._given.get("x-podling")
        line = own.get("build") if isinstance(own, dict) else None
        step = () if line is None else procfile.in_a_shell(values.text(line))
        build = Build(self._file, self.service, value, step, with_builder=self._project.builds)
        if not self.service.built:
            entrypoint = self._words("entrypoint")
            with build.naming_the_builder():
                build.prepare([] if entrypoint == [""] else entrypoint, self._words("command"))
            if build.stage.stop_signal:
                compose_runtime.stop_signal(self.service, build.stage.stop_signal)
        self._build = build

    def _environment(self, value: Any) -> None:
        recipe = self.service.recipe
        for name, given in values.assignments(value).items():
            if given is None or isinstance(given, values.Interpolated):
                recipe.templates[name] = None if given is None else given.template
            else:
                recipe.literals[name] = values.text(given)

    def _env_files(self, value: Any) -> None:
        files, earlier = self.service.recipe.files, dict[str, str]()
        own = values.assignments(self._given.get("environment")).items()
        known = {name: it for name, it in own if isinstance(it, str)} | {**self._file.known}
        for each in values.several(value):
            given = {"path": each} if isinstance(each, str) else each
            given = values.mapping(given, ("path", "required", "format"))
            name = values.text(given.get("path"))
            path = self._files.path(name)
            if path in self._project.own_files and "format" not in given:
                files.append(None)
            elif values.flag(given.get("required", "true")) or os.path.exists(path):
                self.service.secret_files.append(str(path))
                text = self._files.text(name)
                if given.get("format") == "raw":
                    lines = [it for it in text.splitlines() if it.strip()[:1] not in "#"]
                    read = {k: v for k, v in values.assignments(lines).items() if v is not None}
                else:
                    read = self._file.variables_of(name, known, earlier)
                    self._file.fixed |= variables.names_in(text)
                files.append(read)
                earlier |= read

    def _ports(self, value: Any, *, is_published: bool) -> None:
        ports = self.service.ports
        for each in values.items(value):
            own, on_host = values.ports(each, is_published=is_published)
            # A port that is published twice is local only if both entries say so.
            wider = {port[:2]: port for port in own if port.is_published and not port.is_local}
            ports[:] = [wider.get(port[:2], port) for port in ports]
            ports += [port for port in own if all(port[:2] != other[:2] for other in ports)]
            self.service.host_ports += on_host
            if len(ports) > values.PORTS_MAX:
                raise ValueError(f"a service can have at most {values.PORTS_MAX} ports")

    def _read_volumes(self, value: Any) -> None:
        for each in values.items(value):
            self._read("volumes", partial(self._volumes.add, each))

    def _given_files(self, section: str, folder: str, value: Any) -> None:
        for each in values.items(value):
            given = {"source": each} if isinstance(each, str) else each
            # As in Compose, a file's owner and mode are not set.
            given = values.mapping(given, ("source", "target", "uid", "gid", "mode"))
            name = values.text(given.get("source"))
            source = values.mapping(self._file.section(section).get(name))
            if "file" in source:
                content = self._files.content(values.text(source["file"]))
                if section == "secrets":
                    self.service.secret_files.append(str(self._files.path(source["file"])))
            elif "content" in source:
                content = values.text(source["content"]).encode()
            elif (variable := str(source.get("environment"))) in self._file.known:
                content = os.fsencode(self._file.known[variable])
                self._file.fixed.add(variable)
            else:
                raise ValueError(
                    f"the secret or config {name} needs a `file`, or an `environment` variable "
                    "that is set"
                )
            target = posixpath.join(folder, values.text(given.get("target", name)))
            self.service.mounts.append(Mount(target, {"": File(content)}))

    def _depends_on(self, value: Any) -> None:
        for name, each in values.names(value).items():
            options = values.mapping(each, ("condition", "required", "restart"))
            condition = options.get("condition", "service_started")
            if condition == "service_completed_successfully":
                self.jobs.add(model.service_name(name))
            elif condition not in ("service_started", "service_healthy"):
                raise ValueError(
                    f"{condition!r} is not a condition; use service_started, service_healthy or "
                    "service_completed_successfully"
                )
            if name in self._project.active or values.flag(options.get("required", "y")):
                self.service.needs.append(model.service_name(name))

    def _networks(self, value: Any) -> None:
        networks: Mapping[str, Any] = values.names(value) or {"default": None}
        declared = self._file.section("networks")
        for name, each in networks.items():
            if name != "default" and name not in declared:
                raise ValueError(
                    f"declare {name} under the file's own `networks` key, at its top level"
                )
            aliases = values.mapping(each, ("aliases", "priority")).get("aliases", [])
            self.service.aliases += map(values.text, values.items(aliases))
        self.service.networks = [*networks]
        closed = (values.mapping(declared.get(each)).get("internal", "no") for each in networks)
        self.service.is_internal = all(map(values.flag, closed))
