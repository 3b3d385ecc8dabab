"""Loads a project's compose files into one document: variables, merges, `include` and `extends`."""

import contextlib
import os
import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final

from podling.deploy import variables
from podling.deploy.reading import compose_merging as merging
from podling.deploy.reading import compose_values as values
from podling.deploy.reading.project_files import ProjectFiles
from podling.kube.encoding import config_files, strict_yaml

FILES_MAX: Final = 200
SECTIONS: Final = "services", "volumes", "networks", "secrets", "configs"
_OF_A_VARIABLE: Final = re.compile(r"x-|services\.[^.]+\.(environment|x-(?!podling))")
"""Matches the key paths in a compose file whose values are used only as environment variables of
containers.

An `x-` extension matches too, because its content is checked again wherever it is merged in.
"""
_NO_BREAK_SPACE: Final = re.compile("(?m)^[^#\n]*\N{NO-BREAK SPACE}".encode())
Document = dict[str, Any]


class ComposeFiles:
    """A project's compose files, interpolated and merged into the document `top`.

    The constructor raises ValueError if a file is not a YAML mapping. Other mistakes are added to
    `problems`.
    """

    def __init__(self, files: ProjectFiles, names: Sequence[str], known: Mapping[str, str]) -> None:
        self.files = files
        self.known = known
        self.problems: list[str] = []
        self.notes: list[str] = []
        self.fixed: set[str] = set()
        """The variables that the files use outside `environment`, for example in a port or an
        image.
        """
        self.no_break_spaces: list[str] = []
        """Where the files have such spaces. YAML takes them for letters, so they often explain
        `problems`.
        """
        self._size = self._loaded = 0
        self.top = self._merged(names, ".", known)

    @contextlib.contextmanager
    def at(self, place: str) -> Iterator[None]:
        try:
            yield
        except ValueError as error:
            self.problems.append(f"{place}: {error}")

    def section(self, key: str) -> dict[str, Any]:
        section = self.top.get(key)
        return section if isinstance(section, dict) else {}

    def variables_of(
        self, name: str, known: Mapping[str, str], earlier: Mapping[str, str]
    ) -> dict[str, str]:
        """Read a file of variables that a compose file names. Raises ValueError."""
        text = self.files.text(name)
        try:
            return variables.read_env(text, known, self.notes.append, earlier)
        except ValueError as error:
            raise ValueError(f"{name}: {error}") from None

    def _merged(self, names: Sequence[str], folder: str, known: Mapping[str, str]) -> Document:
        """Load and merge these files, whose relative paths start at `folder`."""
        top: Document = {}
        for name in names:
            document = self._document(name, folder, known)
            for each in values.several(document.pop("include", None) or []):
                with self.at("include"):
                    top = merging.merged(top, self._included(each, folder, known))
            for service, given in [*_services(document).items()]:
                with self.at(f"services.{service}.extends"):
                    if isinstance(given, dict) and "extends" in given:
                        _services(document)[service] = self._extended(
                            document, given, folder, known
                        )
            top = merging.merged(top, document)
        return top

    def _included(self, value: Any, folder: str, known: Mapping[str, str]) -> Document:
        given = {"path": value} if isinstance(value, str) else value
        given = values.mapping(given, ("path", "project_directory", "env_file"))
        names = [merging.moved_path(each, folder) for each in values.several(given.get("path"))]
        if not names:
            raise ValueError("each entry of `include` needs a `path`")
        home = os.path.dirname(names[0])
        if "project_directory" in given:
            home = merging.moved_path(given["project_directory"], folder)
        own = [merging.moved_path(it, folder) for it in values.several(given.get("env_file", []))]
        if not own and os.path.isfile(self.files.path(f"{home}/.env")):
            own = [f"{home}/.env"]
        defaults: dict[str, str] = {}
        for name in own:
            defaults |= self.variables_of(name, known, defaults)
        return {
            key: each
            for key, each in self._merged(names, home, {**defaults, **known}).items()
            if key in SECTIONS
        }

    def _extended(
        self, document: Document, service: Any, folder: str, known: Mapping[str, str]
    ) -> Any:
        """Return a service merged with the one that it `extends`. Relative paths
        start at `folder`.
        """
        own = dict(values.mapping(service))
        if (parent := own.pop("extends", None)) is None:
            return own
        self._count()
        parent = {"service": parent} if isinstance(parent, str) else parent
        parent = values.mapping(parent, ("service", "file"))
        if "file" in parent:
            name = merging.moved_path(parent["file"], folder)
            folder = os.path.dirname(name)
            document = self._document(name, folder, known)
        if (name := values.text(parent.get("service"))) not in _services(document):
            raise ValueError(f"there is no service {name}")
        base = self._extended(document, _services(document)[name], folder, known)
        return merging.merged(merging.merged(None, base, "", 2), own, "", 2)

    def _count(self) -> None:
        self._loaded += 1
        if self._loaded > FILES_MAX:
            raise ValueError(
                f"more than {FILES_MAX} files and services are read, or one reads itself; look "
                "for a cycle of `include` or `extends`"
            )

    def _document(self, name: str, folder: str, known: Mapping[str, str]) -> Document:
        self._count()
        tags = merging.RESET, merging.OVERRIDE
        written = self.files.content(name)
        try:
            content, twice = strict_yaml.loads_tagged(written, _scalar, tags)
            self.problems += twice
            document = values.mapping(self._interpolated(content, "", known))
        except strict_yaml.YamlError as error:
            cause = config_files.invisible_cause(written)
            raise ValueError(f"{name}: {error.brief}{cause}") from None
        except ValueError as error:
            raise ValueError(str(error) if name in str(error) else f"{name}: {error}") from None
        if found := _NO_BREAK_SPACE.search(written):
            line = written.count(b"\n", 0, found.start()) + 1
            self.no_break_spaces.append(f"{name}: line {line} has a no-break space")
        if os.path.normpath(folder) == ".":
            return document
        services = {it: merging.moved(each, folder) for it, each in _services(document).items()}
        for key in ("secrets", "configs"):
            for each in map(values.mapping, values.mapping(document.get(key)).values()):
                if "file" in each:
                    each["file"] = merging.moved_path(each["file"], folder)
        return document | {"services": services}

    def _interpolated(self, value: Any, place: str, known: Mapping[str, str]) -> Any:
        if isinstance(value, dict):
            return {
                key: self._interpolated(each, f"{place}.{key}".lstrip("."), known)
                for key, each in value.items()
            }
        if isinstance(value, list):
            return [self._interpolated(each, place, known) for each in value]
        if not isinstance(value, str) or "$" not in value:
            return value
        if self._size > variables.EXPANDED_MAX:
            raise ValueError(variables.TOO_LARGE)
        names = variables.names_in(value)
        # A release keeps only the project's own variables, and not those of an included file.
        is_foreign = any(each in known and each not in self.known for each in names)
        if is_foreign or not _OF_A_VARIABLE.match(place):
            self.fixed |= names
        result = value
        with self.at(place):
            result = variables.interpolate(value, known, self._unset)
        self._size += len(result)
        if result in (value, value.replace("$$", "$")):
            return result
        return values.filled(result, result.replace("$", "$$") if is_foreign else value)

    def _unset(self, name: str, _: str) -> str:
        self.notes.append(f"the variable {name} is not set, so it is empty")
        return ""


def _services(document: Document) -> dict[str, Any]:
    services = document.get("services")
    return services if isinstance(services, dict) else {}


def _scalar(text: str) -> str | None:
    return None if text in ("", "~", "null", "Null", "NULL") else text
