"""The data model of a project and its services, and the rules that it must follow. Pure.

It is the same for a compose file, a Procfile and a single command.
"""

import graphlib
import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from podling.aiokit.text.similar_names import nearest
from podling.deploy.settings import Recipe, Settings

APP = "/app"
START_FIRST, STOP_FIRST = "start-first", "stop-first"
PRISMA = "prisma generate"
"""The one command of a Dockerfile that counts as a `Script`, although package.json lacks it."""
INSTALLED = "node_modules", ".venv"
SERVICES_MAX = 100
REPLICAS_MAX = 1000
SECRET_MAX = 1_000_000
"""The size limit in bytes for a service's variables, and for each path that it mounts from a
Secret.
"""
NAME_RULE = "up to 50 lowercase letters, digits and inner hyphens, starting with a letter"
_NAME = re.compile(r"[a-z]([-a-z0-9]{0,48}[a-z0-9])?")
_VARIABLE = re.compile(r"[!-<>-~]{1,253}")
_DATABASE = re.compile(
    r"/var/lib/(postgres|mysql|maria|mongo|redis|clickhouse|cassandra|influx|rabbitmq)"
    r"|/data/db|/bitnami/|/usr/share/(elasticsearch|opensearch)/data"
)
_DATABASE_IMAGE = re.compile(r"(.*/)?(postgres|postgis|mysql|mariadb|mongo|redis|valkey)\b")


class ProjectError(Exception):
    """The project cannot be deployed. Each argument is a sentence about one problem."""


class Port(NamedTuple):
    number: int
    protocol: str = "TCP"
    is_published: bool = False
    is_local: bool = False
    """Whether the port is published at one host address only, so that other hosts must not reach
    it.
    """


class HostPort(NamedTuple):
    address: str
    number: int
    port: int
    protocol: str = "TCP"


class Claim(NamedTuple):
    name: str
    target: str
    is_written: bool
    identity: str = ""
    """A stable key for the Compose volume, by which a later deploy finds its claim again."""
    is_filled: bool = False
    """Whether a new volume is first filled with the files that the image has at `target`."""
    seed: str = ""
    """The local directory that a new volume is first filled from, or "" for none."""
    is_implied: bool = False
    """Whether the claim exists only because the image declares a `VOLUME` at `target`."""
    settings: tuple[tuple[str, str], ...] = ()
    """The annotations, with their values, that say how the volume is copied."""


class File(NamedTuple):
    content: bytes
    is_program: bool = False


class Mount(NamedTuple):
    """Local files to mount read-only at `target` in a container, by their paths relative to
    `target`.

    If `target` is itself a single file, that file's relative path is "".
    """

    target: str
    files: Mapping[str, File]


class PackedMount(NamedTuple):
    """A read-only mount, at `target`, of one file or subdirectory (`part`) of a directory that is
    packed into an image.
    """

    target: str
    directory: str
    part: str = "."


class ImageBuild(NamedTuple):
    context: str
    dockerfile: str
    """The Dockerfile's path. It is not used if `text` has an inline Dockerfile."""
    text: str = ""
    options: tuple[str, ...] = ()
    """The command-line options that Docker, Podman and buildah all accept, such as `--target=web`.
    """
    copied_to: tuple[str, ...] = ()
    """The paths in the image to which the Dockerfile copies the whole build context."""

    @property
    def key(self) -> str:
        """The key under which this build's image is found in the dictionary of a project's image
        names.
        """
        return f"build of {tuple(self)!a}"


class Script(NamedTuple):
    """A script of the `package.json` in `folder`, which is relative to a packed directory."""

    folder: str
    name: str
    variables: Mapping[str, str]


class BuildSteps(NamedTuple):
    """What a service's Procfile, compose file and Dockerfile say about building `directory`."""

    directory: str
    command: Sequence[str] = ()
    """The user's own step, which replaces all others."""
    arguments: Mapping[str, str] = {}
    """The compose file's build arguments."""
    scripts: Sequence[Script] | None = None
    """The scripts that the Dockerfile runs, or None if there is no Dockerfile."""
    collects_static: bool = True
    ignores_scripts: bool = False
    """Whether the Dockerfile keeps the project's `postinstall` from running."""
    extras: Collection[str] = ()
    """The packages that the Dockerfile installs by name, as with `npm install -g`."""
    outputs: Sequence[str] = ()
    """The paths in `directory` that the Dockerfile uses, and that the build must make."""
    moves: Sequence[tuple[str, str]] = ()
    """The outputs that the Dockerfile copies to another path in the code, each with that path."""


class Tls(NamedTuple):
    secret: str
    is_acme: bool = False
    """Whether the cluster orders and renews the certificate."""


class Domain(NamedTuple):
    name: str
    service: str
    tls: Tls | None
    """The domain's certificate, or None if another proxy in front of the cluster terminates TLS."""


class Healthcheck(NamedTuple):
    command: Sequence[str]
    interval: float
    timeout: float
    retries: int


@dataclass(slots=True)
class Service:
    name: str
    image: str = ""
    build: str = ""
    """The local directory to pack as the service's code, which is used instead of `image`."""
    built: ImageBuild | None = None
    """The image to build with Docker, Podman or buildah, which is used instead of `image` or
    `build`.
    """
    steps: BuildSteps | None = None
    """How its code is built before it is packed, or None for the usual steps."""
    base: str = ""
    """The base image in the `FROM` of the service's Dockerfile."""
    entrypoint: Sequence[str] = ()
    command: Sequence[str] = ()
    recipe: Recipe = field(default_factory=Recipe)
    secret_files: list[str] = field(default_factory=list)
    """The local files from which the service's secret values were read. They must never be packed
    into an image.
    """
    ports: list[Port] = field(default_factory=list)
    host_ports: list[HostPort] = field(default_factory=list)
    domains: Sequence[str] = ()
    aliases: list[str] = field(default_factory=list)
    """The host names that the compose file gives the service, including its own name."""
    networks: Collection[str] = ("default",)
    is_internal: bool = False
    """Whether all of the service's Compose networks are `internal`, so that it may not connect to
    anything outside them.
    """
    claims: list[Claim] = field(default_factory=list)
    mounts: list[Mount] = field(default_factory=list)
    packed_mounts: list[PackedMount] = field(default_factory=list)
    memory_mounts: dict[str, str] = field(default_factory=dict)
    """The size of each tmpfs mount by its path, or "" if the size is not limited."""
    code_at: str = APP
    is_code_read_only: bool = False
    ignore_file: str = ""
    """The `.dockerignore` of the packed directory."""
    needs: list[str] = field(default_factory=list)
    healthcheck: Healthcheck | None = None
    replicas: int | None = None
    """The number of replicas, or None to keep as many as are running now."""
    resources: dict[str, dict[str, str]] = field(default_factory=dict)
    user: str = ""
    """The user to run as, in the form `USER[:GROUP]`. Each is an ID, or a name in the image."""
    ulimits: dict[str, str] = field(default_factory=dict)
    limits_pids: bool = False
    """Whether the file asks for a limit on processes, which a pod cannot set for itself."""
    security: dict[str, Any] = field(default_factory=dict)
    """Fields of the container's securityContext."""
    pod: dict[str, Any] = field(default_factory=dict)
    """Further fields of the pod's spec."""
    container: dict[str, Any] = field(default_factory=dict)
    """Further fields of the container's spec."""
    working_dir: str = ""
    init: bool | None = None
    """Whether an init process runs as PID 1 in the container.

    None means yes for code that Podling packs, and no for any other image.
    """
    stop_signal: str = ""
    grace_seconds: int = 10
    is_job: bool = False
    may_complete: bool = False
    """Whether an exit with status 0 counts as finished work, so that the pod is not restarted."""
    schedule: str = ""
    declines_standby: bool = False
    order: str = ""
    """Whether an update starts the new pod first (START_FIRST) or stops the old one first
    (STOP_FIRST). By default, only a service that writes to a volume stops first.
    """

    @property
    def stops_first(self) -> bool:
        return self.order == STOP_FIRST or (bool(self.written) and self.order != START_FIRST)

    @property
    def targets(self) -> list[str]:
        mounted: tuple[Claim | Mount | PackedMount, ...] = (
            *self.claims,
            *self.mounts,
            *self.packed_mounts,
        )
        return [*(each.target for each in mounted), *self.memory_mounts]

    @property
    def written(self) -> list[str]:
        return sorted({each.name for each in self.claims if each.is_written})


class Project(NamedTuple):
    name: str
    services: Sequence[Service]
    settings: Settings
    notes: Sequence[str] = ()
    """Notes for the user about settings that are ignored, or that work differently than in Compose.
    """
    root: str = ""
    """The project's folder. The `.gitignore` files in it and below it apply to packing."""
    install: bool | None = None
    """Whether to install dependencies. If this is None, they are installed where they seem missing.
    """
    domains: Sequence[Domain] = ()
    include: Sequence[str] = ()
    """The paths that are packed although an ignore file names them."""


def is_name(text: str) -> bool:
    return bool(_NAME.fullmatch(text))


def as_name(text: str) -> str:
    return re.sub(r"[^a-z0-9]+", "-", text.lower()).strip("-")


def service_name(text: str) -> str:
    """Convert the name of a Compose service into a valid name for Kubernetes objects."""
    return re.sub("^(?=[0-9])", "s", as_name(text))


def is_within(path: str, folder: str) -> bool:
    """Return whether `path` is `folder` or lies below it. Both must be normalized."""
    return f"{path}/".startswith(f"{folder.rstrip('/')}/")


def seed_key(claim: Claim) -> str:
    """Return the key under which the image with a claim's initial data is found in the dictionary
    of a project's image names.
    """
    return f"seed of {claim.identity}"


def directories(services: Sequence[Service]) -> list[str]:
    """Return the local directories that must be packed into images for these services."""
    mounted = {mount.directory for each in services for mount in each.packed_mounts}
    return sorted(mounted | {each.build for each in services if each.build})


def image_keys(services: Sequence[Service]) -> set[str]:
    """Return a key for each image that must be made for the services: one for each directory to
    pack, and one for each Dockerfile build.
    """
    return {*directories(services), *(each.built.key for each in services if each.built)}


def is_database(service: Service, path: str) -> bool:
    image = service.base if service.built else service.image
    return is_database_path(path) or is_database_image(image)


def is_database_path(path: str) -> bool:
    return bool(_DATABASE.match(path))


def lacks_volume(service: Service, path: str) -> bool:
    """Return whether the service needs a new PersistentVolumeClaim for a path that its image
    declares as a `VOLUME`.
    """
    # Replicas cannot share what Compose would give each of them for itself.
    is_single = (service.replicas or 1) == 1 and service.order != START_FIRST
    is_covered = any(is_within(path, each) for each in service.targets)
    holds_database = is_database(service, path)
    is_covered |= holds_database and any(is_within(it.target, path) for it in service.claims)
    return (is_single or holds_database) and not (is_covered or service.is_job or service.schedule)


def is_database_image(image: str) -> bool:
    return bool(_DATABASE_IMAGE.match(image))


def stages(needs: Mapping[str, Sequence[str]]) -> Iterator[list[str]]:
    """Yield the services in dependency order, in groups that can start together.
    Raises CycleError.
    """
    order = graphlib.TopologicalSorter(needs)
    order.prepare()
    while ready := order.get_ready():
        yield [each for each in needs if each in ready]
        order.done(*ready)


def needs_of(services: Sequence[Service]) -> dict[str, list[str]]:
    return {each.name: each.needs for each in services}


def problems(services: Sequence[Service], settings: Settings) -> Iterator[str]:
    """Yield an error message for each mistake in the services, whichever kind of file they are
    from.
    """
    if len(services) > SERVICES_MAX:
        yield f"there are {len(services)} services, but there may be at most {SERVICES_MAX}"
        return
    for service in services:
        values, words = settings.values(service.name), [*service.entrypoint, *service.command]
        for each in (*_problems_of(service), *variable_problems(values, words)):
            yield f"{service.name}: {each}"
        for other in sorted(set(service.needs) - {each.name for each in services}):
            near = nearest(other, (each.name for each in services))
            hint = f"; did you mean {near}?" if near else ""
            yield f"{service.name}: it depends on {other}, which is not a service{hint}"
    names = [each.name for each in services]
    for name in sorted({each for each in names if names.count(each) > 1}):
        yield (
            "the names of two services differ only in case or punctuation, so both become "
            f"{name}; rename one"
        )
    try:
        list(stages(needs_of(services)))
    except graphlib.CycleError as error:
        yield f"these services depend on each other: {', '.join(error.args[1][1:])}"


def variable_problems(variables: Mapping[str, str], command: Sequence[str] = ()) -> Iterator[str]:
    for name in variables:
        if not _VARIABLE.fullmatch(name):
            yield f"the variable {name!r} needs a name of ASCII characters, without spaces"
    texts = [*variables, *variables.values(), *command]
    if any(re.search("[\0\ud800-\udfff]", each) for each in texts):
        yield "a variable or the command has a NUL character, or is not UTF-8"
    elif sum(len(each.encode()) for each in texts) > SECRET_MAX:
        yield "the service's variables and command are larger than 1 MB together"


def _problems_of(service: Service) -> Iterator[str]:
    if not is_name(service.name):
        yield f"rename the service, because a name in DNS needs {NAME_RULE}"
    if (service.replicas or 0) > REPLICAS_MAX:
        yield f"a service can have at most {REPLICAS_MAX} replicas"
    if (service.is_job or service.schedule) and service.replicas not in (None, 1):
        yield "it is a job that runs to its end, so it cannot be scaled"
    is_scaled = (service.replicas or 0) > 1
    for claim in (each for each in service.claims if each.is_written):
        if is_database(service, claim.target) and (is_scaled or service.order == START_FIRST):
            yield (
                f"{claim.target} holds a database, so the service must have one replica, which "
                "stops first in an update; remove `replicas` and `order: start-first`"
            )
        elif is_scaled and service.order != START_FIRST:
            yield (
                f"it writes to the volume {claim.name}, so it can have only one replica; if "
                "several may share that, add `deploy: {update_config: {order: start-first}}`"
            )
    for mount in service.mounts:
        if sum(len(each.content) for each in mount.files.values()) > SECRET_MAX:
            yield (
                f"the files that the service mounts at {mount.target} are larger than 1 MB together"
            )
    targets = service.targets
    for target in sorted({each for each in targets if targets.count(each) > 1}):
        yield f"it mounts two things at {target}; remove one of them"
