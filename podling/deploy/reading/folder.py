"""Reads a folder's compose file, Procfile or command into a `Project`, or reports
all its mistakes.
"""

import os
from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import NamedTuple

from podling.deploy import addresses, domains, model, recovery_orders, settings, variables
from podling.deploy.model import Domain, Project, ProjectError, Service
from podling.deploy.reading import compose_values as values
from podling.deploy.reading import lone_dockerfile, procfile, volume_settings
from podling.deploy.reading.builds import Build
from podling.deploy.reading.compose import ComposeProject, ImageVolumes
from podling.deploy.reading.compose_files import ComposeFiles
from podling.deploy.reading.compose_volumes import Claims
from podling.deploy.reading.project_files import ProjectFiles
from podling.deploy.settings import Settings
from podling.kube.encoding import config_files

COMPOSE_FILES = "compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml"
PROCFILE = "Procfile"
_OVERRIDES = [each.replace(".", ".override.") for each in COMPOSE_FILES]


class Choices(NamedTuple):
    """The options of `podling deploy` that affect how a folder is read."""

    files: Sequence[str] = ()
    command: Sequence[str] = ()
    env_file: str = ""
    profiles: Sequence[str] = ()
    scale: Mapping[str, int] = {}
    include: Sequence[Path] = ()
    install: bool | None = None
    build: bool | None = None
    """Whether to build images from Dockerfiles, or None to keep the setting of the last deploy."""
    domains: Sequence[str] | None = None
    """The domains that replace those of the compose file, or None to keep the choice of the last
    deploy.
    """
    behind_proxy: bool | None = None
    """Whether another proxy terminates TLS for the project's domains, or None to keep the setting
    of the last deploy.
    """
    recover_after: str = ""
    """The standing order for the project's volumes, or "" to keep that of the last deploy."""


class Past(NamedTuple):
    """What the cluster already knows about a project, such as its stored variables
    and its claims.
    """

    settings: Settings | None = None
    claims: Mapping[str, str] = {}
    """The key of the Compose volume (`Claim.identity`) that each existing claim belongs to, by the
    claim's name.
    """
    volumes_of: ImageVolumes = lambda _: None
    other_writer: str = ""
    """The restricted account (project user) that stored `settings`, if somebody else is deploying
    now, or else "".

    That account must not be able to choose which of the present user's local files is read as the
    `.env`.
    """
    certificates: domains.Certificates = domains.by_acme
    trusts_proxies: Callable[[], bool] = lambda: True


class Folder:
    """A local folder to deploy. `shell` has the environment variables of the user's shell.

    The constructor and the methods raise ProjectError.
    """

    def __init__(
        self, directory: Path, shell: Mapping[str, str], choices: Choices | None = None
    ) -> None:
        self._shell = shell
        self._choices = choices = choices or Choices()
        self._files = ProjectFiles(directory, choices.include)
        self._env_file = choices.env_file
        self._notes: list[str] = []
        self._top_domains: list[str] = []
        self._top_order = ""
        self._is_compose = False
        self._names: list[str] = []
        if not choices.command:
            self._names = [*choices.files] or self._default_files()
        self._is_compose = any(each.endswith((".yaml", ".yml")) for each in self._names[:1])
        self._has_dockerfile = bool(self._first(lone_dockerfile.NAME))

    @property
    def root(self) -> Path:
        return self._files.root

    @property
    def include(self) -> Sequence[Path]:
        return self._files.include

    @property
    def kind(self) -> str:
        if self._choices.command:
            return "command"
        if self._has_dockerfile and not self._names:
            return lone_dockerfile.NAME
        return "compose file" if self._is_compose else PROCFILE

    def name(self, given: str = "") -> str:
        """Return the project's name, even if its services have mistakes."""
        if not given and self._is_compose:
            compose = self._compose(self._variables(None))
            given = compose.known.get("COMPOSE_PROJECT_NAME") or str(compose.top.get("name") or "")
            given = model.as_name(given)
        name = given or model.as_name(self.root.name)
        if not model.is_name(name) or name.startswith("kube-"):
            raise ProjectError(
                f"{name!r} cannot name a project; use --name, with {model.NAME_RULE}, "
                "and not with `kube-`"
            )
        return name

    def project(self, name: str = "", past: Past | None = None) -> Project:
        name, past, self._notes = self.name(name), past or Past(), []
        self._top_domains = []
        if past.settings and past.other_writer and not self._env_file:
            _check_file_is_the_usual(past.settings, past.other_writer)
        now = self._variables(past.settings)
        can_build = self._is_compose or self._has_dockerfile
        was_built = can_build and bool(past.settings and past.settings.builds)
        now.builds = was_built if self._choices.build is None else self._choices.build
        has_services = self._is_compose or self.kind == lone_dockerfile.NAME
        services, problems = (
            self._services(name, now, past) if has_services else self._processes(now)
        )
        for each in services:
            each.secret_files.append(str(self._files.path(now.file_name)))
            now.recipes[each.name] = each.recipe
        shell = {"COMPOSE_PROJECT_NAME": name, **self._shell}
        used = {one for each in services for one in each.recipe.used}
        now.shell = {each: shell[each] for each in sorted(used & shell.keys())}
        if not (services or problems):
            problems.append(f"{self._names[0]}: the file names no service")
        problems += model.problems(services, now)
        if problems:
            raise ProjectError(*problems)
        self._check_nothing_is_lost(past.settings, now)
        now.recover_after = self._choices.recover_after or (past.settings or now).recover_after
        recovery_orders.give(services, now.recover_after or self._top_order)
        public = self._domains(name, services, now, past)
        notes = list(dict.fromkeys([*self._notes, *_outages(services)]))
        install, include = self._choices.install, [*map(str, self.include)]
        return Project(name, services, now, notes, str(self.root), install, public, include)

    def _domains(
        self, name: str, services: Sequence[Service], now: Settings, past: Past
    ) -> list[Domain]:
        """Return the project's domains, and store the choices about them in the settings `now`, for
        the next deploy.

        `--domain` replaces the domains of the compose file, so that a staging copy can have its
        own.
        """
        kept = past.settings or Settings()
        given = self._choices.domains
        servers = addresses.servers(services)
        if given is None and kept.domains is not None:
            given = [f"{service}={domain}" for domain, service in kept.domains.items()]
        written = [f"{each.name}={domain}" for each in services for domain in each.domains]
        try:
            chosen = of_file = domains.parsed([*self._top_domains, *written], servers)
            if given is not None:
                chosen = domains.parsed(given, servers)
            if chosen != of_file:
                now.domains = chosen
        except ValueError as error:
            raise ProjectError(f"domains: {error}") from None
        if of_file and chosen != of_file:
            self._notes.append(
                f"--domain or --no-domain has replaced {', '.join(of_file)} of the compose file"
            )
        is_plain = self._choices.behind_proxy
        # The setting is dropped with the last domain, so that a later domain gets TLS by default.
        now.is_behind_proxy = bool(chosen) and (
            kept.is_behind_proxy if is_plain is None else is_plain
        )
        if now.is_behind_proxy and not past.trusts_proxies():
            if not kept.is_behind_proxy:
                raise ProjectError(f"--behind-proxy cannot work yet: {domains.NO_TRUSTED_PROXY}")
            self._notes.append(domains.NO_TRUSTED_PROXY)
        if now.is_behind_proxy:
            return [Domain(domain, service, None) for domain, service in chosen.items()]
        return domains.secured(name, chosen, past.certificates)

    def _default_files(self) -> list[str]:
        own = {}
        if self._first(*COMPOSE_FILES) or not self._first(PROCFILE):
            own = self._variables(None).file
        known = {**own, **self._shell}
        if chosen := known.get("COMPOSE_FILE"):
            return chosen.split(known.get("COMPOSE_PATH_SEPARATOR") or ":")
        if first := self._first(*COMPOSE_FILES):
            override = self._first(*_OVERRIDES)
            return [first, override] if override else [first]
        return [PROCFILE] if self._first(PROCFILE) else []

    def _scale(self, services: Sequence[Service]) -> Iterator[str]:
        by_name = {each.name: each for each in services}
        for name, replicas in self._choices.scale.items():
            if service := by_name.get(model.service_name(name)):
                service.replicas = replicas
            else:
                yield (
                    f"--scale names {name}, which is not a service; choose from: "
                    f"{', '.join(by_name)}"
                )

    def _first(self, *names: str) -> str:
        return next((each for each in names if os.path.lexists(self.root / each)), "")

    def _has(self, name: str) -> bool:
        path = self.root / name
        return os.path.lexists(path) and not os.path.isdir(path)  # It may be a virtual environment.

    def _variables(self, kept: Settings | None) -> Settings:
        kept = kept or Settings()
        name = self._env_file or kept.file_name
        now = Settings(name, overrides=kept.overrides)
        if not (self._env_file or self._has(name)):
            now.file = kept.file
            if kept.file:
                self._notes.append(
                    f"there is no {name}, so its variables stay as they are in the current release"
                )
            return now
        try:
            text = config_files.decode(self._files.content(name))
            known = {**self._shell, **kept.overrides} if self._is_compose else None
            now.file = variables.read_env(text, known, self._notes.append)
        except ValueError as error:
            raise ProjectError(f"{name}: {error}") from None
        now.fixed = sorted(variables.names_in(text)) if self._is_compose else []
        return now

    def _check_nothing_is_lost(self, kept: Settings | None, now: Settings) -> None:
        if not (kept and kept.is_inferred) or self._has(now.file_name):
            return
        if lost := settings.lost(kept, now):
            raise ProjectError(
                f"there is no {now.file_name}, so the running values of {', '.join(lost)} would be "
                "lost; deploy once from a folder that has the file. To drop those values, create "
                "an empty file"
            )

    def _compose(self, now: Settings, name: str = "") -> ComposeFiles:
        own = {"COMPOSE_PROJECT_NAME": name} if name else {}
        try:
            return ComposeFiles(
                self._files, self._names, {**now.file, **own, **self._shell, **now.overrides}
            )
        except ValueError as error:
            raise ProjectError(str(error)) from None

    def _services(self, name: str, now: Settings, past: Past) -> tuple[list[Service], list[str]]:
        file = self._compose(now, name)
        if not self._is_compose:
            file.top = lone_dockerfile.document(self._files, now)
            file.fixed.add("PORT")
        if file.known.get("COMPOSE_ENV_FILES") and not self._env_file:
            raise ProjectError("COMPOSE_ENV_FILES is not supported; use --env-file")
        has_variables = past.settings is not None or self._has(now.file_name)
        own_files = [self._files.path(each) for each in (".env", now.file_name) if has_variables]
        project = ComposeProject(file, Claims(name, past.claims), own_files, builds=now.builds)
        profiles = self._choices.profiles or file.known.get("COMPOSE_PROFILES", "").split(",")
        services = project.services(
            [*filter(None, map(str.strip, profiles))], (past.settings or now).recipes
        )
        with file.at("x-podling"):
            own = values.mapping(file.top.get("x-podling"), ("domains", "recover_after"))
            self._top_order = volume_settings.order(own)
            self._top_domains = [*map(values.text, values.items(own.get("domains", [])))]
        problems = self._named_problems(file)
        problems += self._scale(services)
        if not problems:
            project.keep_image_volumes(past.volumes_of)
        now.fixed = sorted({*now.fixed, *file.fixed, "COMPOSE_FILE", "COMPOSE_PROFILES"})
        self._notes += file.notes
        return services, problems

    def _named_problems(self, file: ComposeFiles) -> list[str]:
        if not self._is_compose:
            found = (each.removeprefix(lone_dockerfile.PLACE) for each in file.problems)
            prefix = f"{lone_dockerfile.NAME}: "
            return [prefix + each.removeprefix(prefix) for each in found]
        named = [f"{self._names[0]}: {each}" for each in file.problems]
        return [*dict.fromkeys(file.no_break_spaces), *named] if named else []

    def _processes(self, now: Settings) -> tuple[list[Service], list[str]]:
        command = self._choices.command
        if not (command or self._names):
            raise ProjectError(
                f"{self.root} has no compose file and no Procfile; add one, or give a "
                "command that listens on $PORT: podling deploy -- python app.py"
            )
        if now.builds and not self._has_dockerfile:
            raise ProjectError(f"--build needs a Dockerfile, and {self.root} has none")
        if len(self._names) > 1:
            raise ProjectError("only compose files can be merged; give one Procfile")
        try:
            text = "" if command else self._files.text(self._names[0])
        except ValueError as error:
            raise ProjectError(str(error)) from None
        processes = {procfile.WEB: command} if command else procfile.commands(text)
        now.fixed = ["PORT"]
        services = procfile.services(processes, str(self.root), now.known)
        if now.builds:
            self._build_image_for(services, now)
        return services, list(self._scale(services))

    def _build_image_for(self, processes: Sequence[Service], now: Settings) -> None:
        """Make the processes run in the image of the folder's Dockerfile, not in packed code."""
        file = ComposeFiles(self._files, (), now.known)
        for each in processes:
            # The command is complete, so the image's entrypoint must not precede it.
            each.entrypoint, each.command = each.command, ()
            each.build, each.steps = "", None
            try:
                Build(file, each, ".", (), with_builder=True)
            except ValueError as error:
                raise ProjectError(str(error)) from None


def _outages(services: Sequence[Service]) -> Iterator[str]:
    """Yield a note for each HTTP service whose visitors wait during updates because it
    writes to a volume.
    """
    servers = addresses.servers(services)
    for each in services:
        is_database = any(model.is_database(each, claim.target) for claim in each.claims)
        if each.name in servers and each.stops_first and not (each.order or is_database):
            yield (
                f"{each.name} writes to a volume, so requests wait whenever a deploy replaces it. "
                "If two of its pods may share the volume, as for uploads, add "
                "`deploy: {update_config: {order: start-first}}`"
            )


def _check_file_is_the_usual(kept: Settings, other_writer: str) -> None:
    if kept.file_name != Settings().file_name:
        raise ProjectError(
            f"{other_writer.rpartition('.')[2]} has deployed it with the variables of "
            f"{kept.file_name}; say with --env-file which file to read here"
        )
