"""A project's services, whichever kind of file described them. Pure."""

import graphlib
import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from podling.aiokit.text.similar_names import nearest
from podling.deploy.settings import Recipe, Settings

APP = "/app"
START_FIRST, STOP_FIRST = "start-first", "stop-first"
INSTALLED = "node_modules", ".venv"
SERVICES_MAX = 100
REPLICAS_MAX = 1000
SECRET_MAX = 1_000_000
"""The most bytes in a service's variables, or in a path that it mounts: what a Secret holds."""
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
    """Whether it was published at one address only, so that other hosts must not reach it."""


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
    """What makes it the same volume in a later file, whatever the claim is named."""
    is_filled: bool = False
    """Whether a new one starts with the image's files."""
    seed: str = ""
    """The directory whose files a new one starts with instead."""
    is_implied: bool = False
    """Whether only the image asks for it."""


class File(NamedTuple):
    content: bytes
    is_program: bool = False


class Mount(NamedTuple):
    """Read-only files by their paths below `target`. The empty path is `target` itself."""

    target: str
    files: Mapping[str, File]


class PackedMount(NamedTuple):
    """A read-only part of a directory that is packed."""

    target: str
    directory: str
    part: str = "."


class ImageBuild(NamedTuple):
    context: str
    dockerfile: str
    """A path, unless there is a `text`."""
    text: str = ""
    options: tuple[str, ...] = ()
    """What all builders take alike, such as `--target=web`."""
    copied_to: tuple[str, ...] = ()
    """Where the image has the whole context."""

    @property
    def key(self) -> str:
        """The key of its image, among those of directories."""
        return f"build of {tuple(self)!a}"


class Tls(NamedTuple):
    secret: str
    is_acme: bool = False
    """Whether the cluster orders and renews the certificate."""


class Domain(NamedTuple):
    name: str
    service: str
    tls: Tls | None
    """None is for a site behind another proxy."""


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
    """The directory to pack, which takes the place of `image`."""
    built: ImageBuild | None = None
    """What a builder is to make instead of either."""
    base: str = ""
    """The image with which its Dockerfile begins."""
    entrypoint: Sequence[str] = ()
    command: Sequence[str] = ()
    recipe: Recipe = field(default_factory=Recipe)
    secret_files: list[str] = field(default_factory=list)
    """The paths that its Secrets were read from."""
    ports: list[Port] = field(default_factory=list)
    host_ports: list[HostPort] = field(default_factory=list)
    domains: Sequence[str] = ()
    aliases: list[str] = field(default_factory=list)
    """All names that a compose file gives it."""
    networks: Collection[str] = ("default",)
    is_internal: bool = False
    """Whether it may reach nothing outside the project."""
    claims: list[Claim] = field(default_factory=list)
    mounts: list[Mount] = field(default_factory=list)
    packed_mounts: list[PackedMount] = field(default_factory=list)
    memory_mounts: dict[str, str] = field(default_factory=dict)
    """The size of each, or "" for no limit, by its path."""
    code_at: str = APP
    is_code_read_only: bool = False
    ignore_file: str = ""
    """The `.dockerignore` of the packed directory."""
    needs: list[str] = field(default_factory=list)
    healthcheck: Healthcheck | None = None
    replicas: int | None = None
    """None keeps the number that runs."""
    resources: dict[str, dict[str, str]] = field(default_factory=dict)
    user: str = ""
    """A user, perhaps with `:GROUP`. Each is an ID, or a name that the image knows."""
    ulimits: dict[str, str] = field(default_factory=dict)
    security: dict[str, Any] = field(default_factory=dict)
    """Fields of the container's securityContext."""
    pod: dict[str, Any] = field(default_factory=dict)
    container: dict[str, Any] = field(default_factory=dict)
    """These two have further fields of the pod and the container."""
    working_dir: str = ""
    init: bool | None = None
    """Whether another process is PID 1. None means that it is for packed code."""
    stop_signal: str = ""
    grace_seconds: int = 10
    is_job: bool = False
    may_complete: bool = False
    """Whether it is complete if it ends with 0."""
    schedule: str = ""
    order: str = ""
    """START_FIRST or STOP_FIRST. By default, only a writer of a volume stops first."""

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
    """What was ignored, or is done in another way than the file says."""
    root: str = ""
    """The folder, from which on ignore files apply."""
    install: bool | None = None
    """Whether to install dependencies. None means that they are where they seem to be missing."""
    domains: Sequence[Domain] = ()


def is_name(text: str) -> bool:
    return bool(_NAME.fullmatch(text))


def as_name(text: str) -> str:
    return re.sub(r"[^a-z0-9]+", "-", text.lower()).strip("-")


def service_name(text: str) -> str:
    """Return the name in Kubernetes of a service of a compose file."""
    return re.sub("^(?=[0-9])", "s", as_name(text))


def is_within(path: str, folder: str) -> bool:
    """Compare two normalized paths of a container."""
    return f"{path}/".startswith(f"{folder.rstrip('/')}/")


def seed_key(claim: Claim) -> str:
    """Return the key of the image of a claim's seed, among those of directories."""
    return f"seed of {claim.identity}"


def directories(services: Sequence[Service]) -> list[str]:
    """Return the directories that must be packed."""
    mounted = {mount.directory for each in services for mount in each.packed_mounts}
    return sorted(mounted | {each.build for each in services if each.build})


def image_keys(services: Sequence[Service]) -> set[str]:
    """Return what must have an image, apart from seeds."""
    return {*directories(services), *(each.built.key for each in services if each.built)}


def is_database(service: Service, path: str) -> bool:
    image = service.base if service.built else service.image
    return is_database_path(path) or is_database_image(image)


def is_database_path(path: str) -> bool:
    return bool(_DATABASE.match(path))


def lacks_volume(service: Service, path: str) -> bool:
    """Whether a path that the service's image declares as a volume needs a claim of its own."""
    # Replicas cannot share what Compose would give each of them for itself.
    is_single = (service.replicas or 1) == 1 and service.order != START_FIRST
    is_covered = any(is_within(path, each) for each in service.targets)
    holds_database = is_database(service, path)
    is_covered |= holds_database and any(is_within(it.target, path) for it in service.claims)
    return (is_single or holds_database) and not (is_covered or service.is_job or service.schedule)


def is_database_image(image: str) -> bool:
    return bool(_DATABASE_IMAGE.match(image))


def stages(needs: Mapping[str, Sequence[str]]) -> Iterator[list[str]]:
    """Yield groups of services that need only those of earlier groups. Raises CycleError."""
    order = graphlib.TopologicalSorter(needs)
    order.prepare()
    while ready := order.get_ready():
        yield [each for each in needs if each in ready]
        order.done(*ready)


def needs_of(services: Sequence[Service]) -> dict[str, list[str]]:
    return {each.name: each.needs for each in services}


def problems(services: Sequence[Service], settings: Settings) -> Iterator[str]:
    """Yield what is wrong with the services, in whichever file they stand."""
    if not 0 < len(services) <= SERVICES_MAX:
        too_many = f"there are {len(services)} services, but there may be at most {SERVICES_MAX}"
        yield too_many if services else "the file names no service"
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
        yield f"two services differ only in case or punctuation; rename one {name}"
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
        yield "its variables and command are larger than 1 MB"


def _problems_of(service: Service) -> Iterator[str]:
    if not is_name(service.name):
        yield f"rename it, because a name in DNS needs {NAME_RULE}"
    if (service.replicas or 0) > REPLICAS_MAX:
        yield f"it can have at most {REPLICAS_MAX} replicas"
    if (service.is_job or service.schedule) and service.replicas not in (None, 1):
        yield "it runs to its end, so it cannot be scaled"
    is_scaled = (service.replicas or 0) > 1
    for claim in (each for each in service.claims if each.is_written):
        if is_database(service, claim.target) and (is_scaled or service.order == START_FIRST):
            yield f"{claim.target} is a database's, so it has one replica, which stops first"
        elif is_scaled and service.order != START_FIRST:
            yield (
                f"it writes to the volume {claim.name}, so it can have only one replica; if "
                "several may share that, add `deploy: {update_config: {order: start-first}}`"
            )
    for mount in service.mounts:
        if sum(len(each.content) for each in mount.files.values()) > SECRET_MAX:
            yield f"what it mounts at {mount.target} is larger than 1 MB"
    targets = service.targets
    for target in sorted({each for each in targets if targets.count(each) > 1}):
        yield f"it mounts two things at {target}"
