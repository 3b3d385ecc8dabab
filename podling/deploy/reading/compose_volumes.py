"""Decides whether each of a service's `volumes` becomes a claim, a tmpfs or read-only files."""

import contextlib
import hashlib
import os
import re
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any, Final, NamedTuple

from podling.deploy import model
from podling.deploy.model import Claim, File, Mount, PackedMount, Service, is_within
from podling.deploy.packing import packing
from podling.deploy.packing.ignored_files import without_ignored
from podling.deploy.reading import compose_values as values
from podling.deploy.reading import volume_settings
from podling.deploy.reading.checkout import Checkout
from podling.deploy.reading.compose_files import ComposeFiles

_OPTIONS: Final = {"ro", "rw", "z", "Z", "cached", "delegated", "consistent", "nocopy"}
_USUAL_VOLUMES: Final = {
    "mysql": ["/var/lib/mysql"],
    "mariadb": ["/var/lib/mysql"],
    "mongo": ["/data/db"],
}
"""The `VOLUME` paths of common database images, which are assumed if the image's registry does not
answer in time.
"""
_CLOCK: Final = "/etc/localtime", "/etc/timezone"
_OF_THE_HOST: Final = re.compile(r"/(dev|proc|sys|run|var/run|tmp)(/|$)|.*\.sock$")
_DATA: Final = re.compile(
    r"(?i)data|\bdb\b|postgres|mysql|mongo|redis|upload|media|storage|backup|\blogs?\b|cache|/var/lib/"
)
"""Matches the name or mount path of a bind-mounted folder that probably holds data instead of code.

It is consulted only if git tracks no file in the folder.
"""
_OUTPUT: Final = re.compile("(backup|upload|log)s?")
"""Matches the names of bind-mounted folders, such as `uploads`, that hold data even if git tracks a
file in them.
"""
_BUILT: Final = re.compile("dist|build")
_DATABASES: Final = ".db", ".sqlite", ".sqlite3"
_PLACEHOLDERS: Final = re.compile(r"(.*/)?(\.git\w*|\.keep|\.empty|README(\.\w+)?)")


class Claims:
    """Chooses the names of a project's PersistentVolumeClaims, so that a Compose volume gets the
    same claim in each deploy.
    """

    def __init__(self, project: str, stored: Mapping[str, str]) -> None:
        """`stored` maps the name of each existing claim to the key of its Compose volume
        (`Claim.identity`), or to "" if that is unknown.
        """
        self.project = project
        self._identities = dict(stored)

    def name(self, identity: str, key: str) -> str:
        """Return the name of the claim for a volume: the existing one, or else a new one made from
        `key`, which is the volume's name in the compose file.
        """
        if found := next((it for it, each in self._identities.items() if each == identity), None):
            return found
        name = model.as_name(key)[-63:].strip("-") or "data"
        is_folder = identity.startswith((".", "/", "~"))  # Old claims were never made for folders.
        if self._identities.get(name) or (is_folder and name in self._identities):
            name = f"{name[:54]}-{hashlib.sha256(identity.encode()).hexdigest()[:8]}"
        self._identities[name] = identity
        return name

    def has(self, identity: str) -> bool:
        return identity in self._identities.values()

    def targets(self, service: str) -> list[str]:
        """Return the paths of the service's anonymous volumes."""
        prefix = f"{service}:"
        return [
            it.removeprefix(prefix) for it in self._identities.values() if it.startswith(prefix)
        ]


class _Volume(NamedTuple):
    kind: str
    source: str
    target: str
    is_written: bool = True
    is_filled: bool = True
    size: str = ""


class Volumes:
    """Adds the entries of a Compose service's `volumes` to the `Service`, as claims and mounts.

    Methods raise ValueError.
    """

    def __init__(self, file: ComposeFiles, claims: Claims, service: Service) -> None:
        self._file = file
        self._files = file.files
        self._claims = claims
        self._service = service

    def add(self, value: Any) -> None:
        volume, service = _volume(value), self._service
        if volume.kind == "tmpfs":
            service.memory_mounts[volume.target] = volume.size
        elif volume.kind == "bind":
            self._bind(volume)
        elif volume.source and volume.source not in self._file.section("volumes"):
            raise ValueError(
                f"declare {volume.source} under the file's own `volumes` key, at its top level"
            )
        elif not (self._has_packed_code(volume.target) and volume.target.endswith(model.INSTALLED)):
            self._claim(volume, *self._identity(volume), settings=self._settings(volume))

    def imply(self, paths: Iterable[str] | None, own: Iterable[str]) -> None:
        """Add a claim for each `VOLUME` of the image (`paths`) and of the Dockerfile (`own`).

        If `paths` is None, because the image cannot be inspected, the service keeps its earlier
        claims.
        """
        service = self._service
        if paths is None:
            usual = _USUAL_VOLUMES.get(re.sub(".*/|[:@].*", "", service.image or service.base), ())
            paths = {*self._claims.targets(service.name), *usual}
        for path in sorted({*paths, *own}):
            if model.lacks_volume(service, path):
                volume = _Volume("volume", "", path)
                self._claim(volume, *self._identity(volume), is_implied=True)

    def _has_packed_code(self, path: str) -> bool:
        service = self._service
        if service.built:  # A volume would keep the first release's dependencies forever.
            return any(is_within(path, each) for each in service.built.copied_to)
        return bool(service.build) or any(
            is_within(path, it.target) for it in service.packed_mounts
        )

    def _identity(self, volume: _Volume) -> tuple[str, str]:
        if not volume.source:
            return f"{self._service.name}:{volume.target}", f"{self._service.name}-{volume.target}"
        name = values.mapping(self._file.section("volumes")[volume.source]).get("name")
        return str(name or f"{self._claims.project}_{volume.source}"), volume.source

    def _settings(self, volume: _Volume) -> tuple[tuple[str, str], ...]:
        with contextlib.suppress(ValueError):  # It is reported once, at the volume's declaration.
            return volume_settings.annotations(self._file.section("volumes").get(volume.source))
        return ()

    def _claim(self, volume: _Volume, identity: str, key: str, **more: Any) -> None:
        name = self._claims.name(identity, key)
        claim = Claim(name, volume.target, volume.is_written, identity, volume.is_filled, **more)
        self._service.claims.append(claim)

    def _bind(self, volume: _Volume) -> None:
        service, path = self._service, self._files.path(volume.source)
        identity = self._identity_of(volume.source, path)
        is_volume = self._claims.has(identity) and not os.path.isfile(path)
        if volume.source in _CLOCK:
            if os.path.isfile(path):
                clock = File(self._files.content(str(path)))
                service.mounts.append(Mount(volume.target, {"": clock}))
        elif str(path) == service.build:
            service.code_at, service.is_code_read_only = volume.target, True
        elif (
            (built := service.built)
            and str(path) == built.context
            and volume.target in built.copied_to
        ):
            self._file.notes.append(
                f"{volume.source} is not mounted, because the built image already has its files "
                "there"
            )
        elif is_volume or (volume.is_written and self._is_data(volume, path)):
            has_files = self._is_near(path) and os.path.isdir(path) and bool(os.listdir(path))
            seed = str(path) if has_files else ""
            self._claim(volume._replace(is_filled=False), identity, identity, seed=seed)
            self._file.notes.append(
                f"the data of {volume.source} lives in the volume {service.claims[-1].name}"
                + (", which gets the folder's files only once" if seed else "")
            )
        else:
            self._copy(volume, path)

    def _copy(self, volume: _Volume, path: Path) -> None:
        """Mount a local file or folder read-only, from a copy that is uploaded with
        each release.
        """
        service, root, is_there = self._service, self._files.root, os.path.lexists(path)
        if not self._is_near(path) and (is_there or _OF_THE_HOST.match(volume.source)):
            raise ValueError(
                f"{volume.source} belongs to this machine, and the cluster's other machines lack "
                "it; use a named volume, "
                "or copy it into the project"
            )
        if not is_there and _is_file_name(volume):
            raise ValueError(f"{volume.source} does not exist")
        if not is_there:  # As in Compose, it is an empty folder.
            service.mounts.append(Mount(volume.target, {}))
        elif os.path.isfile(path) and os.path.getsize(path) > model.SECRET_MAX:
            part = os.path.relpath(path, root)
            if part.startswith("..") or not packing.would_pack(root, [part]):
                raise ValueError(
                    f"{volume.source} is larger than 1 MB, and would not be packed; move it into "
                    "the project, where no ignore file excludes it"
                )
            service.packed_mounts.append(PackedMount(volume.target, str(root), part))
        elif os.path.isdir(path) and (root.is_relative_to(path) or self._is_large(path)):
            service.packed_mounts.append(PackedMount(volume.target, str(path)))
        else:
            service.mounts.append(Mount(volume.target, self._files.mounted(str(path))))

    def _identity_of(self, source: str, path: Path) -> str:
        return f"./{os.path.relpath(path, self._files.root)}" if source.startswith(".") else source

    def _is_near(self, path: Path) -> bool:
        """Return whether a local path lies in the project's folder, in its git repository, or in
        the service's build context.
        """
        code = self._service.built.context if self._service.built else self._service.build
        homes = self._files.root, code, Checkout(self._files.root).top
        return any(each and path.is_relative_to(each) for each in homes)

    def _is_large(self, path: Path) -> bool:
        return any(os.path.isdir(path / each) for each in model.INSTALLED) or self._files.is_large(
            path
        )

    def _is_data(self, volume: _Volume, path: Path) -> bool:
        """Guess whether a writable bind mount holds data, which needs a volume, instead of code or
        configuration, which each release replaces.
        """
        if not os.path.lexists(path):
            is_other = _OF_THE_HOST.match(volume.source) or _BUILT.fullmatch(path.name)
            return not (is_other or _is_file_name(volume))
        if not (self._is_near(path) and os.path.isdir(path)) or self._files.root.is_relative_to(
            path
        ):
            return False
        if _OUTPUT.fullmatch(path.name):
            return True
        if any(not _PLACEHOLDERS.fullmatch(each) for each in Checkout(path).tracked()):
            return False
        entries = [each for each in path.iterdir() if not _PLACEHOLDERS.fullmatch(each.name)]
        is_named = _DATA.search(f"{path.name} {volume.target}") and "initdb" not in volume.target
        if not entries:
            return not _BUILT.fullmatch(path.name)
        if is_named or any(each.suffix in _DATABASES for each in entries):
            return True
        # What git ignores beside code is mostly built from it, such as `dist`.
        is_built = re.search("dist|build|public|static|html|www|certs?|ssl", path.name)
        return not is_built and not without_ignored(self._files.root, entries[:100])


def _is_file_name(volume: _Volume) -> bool:
    """Return whether a bind mount's source and target both look like file names.

    If such a source is missing, mounting an empty folder would hide the mistake.
    """
    return all(
        re.search(r"[^/]\.(?!d$)[A-Za-z]\w*$", each) for each in (volume.source, volume.target)
    )


def _volume(value: Any) -> _Volume:
    if isinstance(value, str):
        parts = value.split(":")
        source, target = parts[:2] if len(parts) > 1 else ("", value)
        mode = parts[2] if len(parts) > 2 else "rw"
        options = set(mode.split(","))
        if len(parts) > 3 or options - _OPTIONS or (len(parts) > 1 and not source):
            raise ValueError(f"{value!r} is not SOURCE:TARGET, with `:ro` or `:rw` at most")
        kind = "bind" if source.startswith((".", "/", "~")) else "volume"
        return _Volume(
            kind, source, values.absolute(target), "ro" not in options, "nocopy" not in options
        )
    keys = "type", "source", "target", "read_only", "bind", "volume", "tmpfs", "consistency"
    given = values.mapping(value, keys)
    values.mapping(given.get("bind"), ("create_host_path", "selinux"))
    if given.get("type") not in ("bind", "volume", "tmpfs"):
        raise ValueError("`type` must be bind, volume or tmpfs")
    size = values.mapping(given.get("tmpfs"), ("size", "mode")).get("size")
    return _Volume(
        given["type"],
        values.text(given.get("source", "")),
        values.absolute(given.get("target")),
        not values.flag(given.get("read_only", "no")),
        not values.flag(values.mapping(given.get("volume"), ("nocopy",)).get("nocopy", "no")),
        values.size(size) if size else "",
    )
