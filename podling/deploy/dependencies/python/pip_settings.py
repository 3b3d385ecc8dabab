"""Translates the user's pip.conf and `PIP_*` variables for uv, which reads neither."""

import configparser
import os
import sys
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Final, Self

from podling.deploy.dependencies.python import project_files
from podling.deploy.dependencies.python.indexes import Indexes, is_pypi

_CONNECTION: Final = {
    "cert": ("SSL_CERT_FILE",),
    "client-cert": ("SSL_CLIENT_CERT",),
    "proxy": ("HTTP_PROXY", "HTTPS_PROXY"),
    "trusted-host": ("UV_INSECURE_HOST",),
}
_ALIASES: Final = {"pypi-url": "index-url", "constraints": "constraint"}
_TRUE: Final = "1", "true", "yes", "on", "y", "t"


class PipSettings:
    """The settings of `pip install`."""

    def __init__(self, values: Mapping[str, str]) -> None:
        self._values = values

    @classmethod
    def read(cls) -> Self:
        """Return the user's settings. Raises ValueError and OSError."""
        parser = configparser.RawConfigParser(strict=False)
        for path in _files():
            try:
                parser.read_string(project_files.text(path))
            except configparser.Error:  # Its message would quote a line, perhaps with a password.
                raise ValueError(f"{path} is malformed; correct the file") from None
        pairs = [it for at in ("global", "install") if at in parser for it in parser.items(at)]
        pairs += [(at[4:], it) for at, it in os.environ.items() if at.startswith("PIP_")]
        named = ((at.lower().replace("_", "-").removeprefix("--"), it) for at, it in pairs if it)
        return cls({_ALIASES.get(name, name): value for name, value in named})

    @property
    def indexes(self) -> Indexes:
        main = self._values.get("index-url", "")
        return Indexes("" if is_pypi(main) else main, tuple(self._list("extra-index-url")))

    @property
    def connection(self) -> dict[str, str]:
        """The variables with which uv reaches an index as pip does."""
        given = ((it, names) for at, names in _CONNECTION.items() if (it := self._values.get(at)))
        found = {name: _expanded(value) for value, names in given for name in names}
        if self._values.get("keyring-provider") in ("import", "subprocess"):
            found["UV_KEYRING_PROVIDER"] = "subprocess"
        return found

    @property
    def places(self) -> list[str]:
        """The options that tell uv where to look besides the indexes, or instead of them."""
        # pip skips a folder that is missing, whereas uv fails.
        links = (it for it in self._paths("find-links") if "://" in it or os.path.exists(it))
        options = [f"--find-links={each}" for each in links]
        return [*options, "--no-index"] if self._is_set("no-index") else options

    @property
    def choices(self) -> list[str]:
        """The options that limit which versions and files uv takes."""
        options = [f"--constraints={each}" for each in self._paths("constraint")]
        for name in ("no-binary", "only-binary"):
            options += [f"--{name}={it}" for each in self._list(name) for it in each.split(",")]
        return [*options, "--prerelease=allow"] if self._is_set("pre") else options

    @property
    def state(self) -> list[object]:
        """All that decides what is installed, for a cache key."""
        texts = [project_files.text(Path(each)) for each in self._paths("constraint")]
        links = [sorted(Path(each).glob("*")) for each in self._paths("find-links")]
        return [self.indexes, self.places, self.choices, texts, links]

    def _is_set(self, name: str) -> bool:
        return self._values.get(name, "").lower() in _TRUE

    def _list(self, name: str) -> list[str]:
        return self._values.get(name, "").split()

    def _paths(self, name: str) -> list[str]:
        places = (each.removeprefix("file://") for each in self._list(name))
        return [it if "://" in it else os.path.abspath(_expanded(it)) for it in places]


def _expanded(value: str) -> str:
    return " ".join(os.path.expanduser(value).split())


def _files() -> Iterator[Path]:
    """Yield pip's configuration files, each of which overrides those before it."""
    named = os.environ.get("PIP_CONFIG_FILE", "")
    if named == os.devnull:
        return
    for each in (os.environ.get("XDG_CONFIG_DIRS") or "/etc/xdg").split(":"):
        yield Path(each, "pip/pip.conf")
    yield from (Path("/etc/pip.conf"), Path("/Library/Application Support/pip/pip.conf"))
    if not os.path.exists(named):
        home = Path(os.path.expanduser("~"))
        yield home / ".pip/pip.conf"
        yield Path(os.environ.get("XDG_CONFIG_HOME") or home / ".config", "pip/pip.conf")
        yield home / "Library/Application Support/pip/pip.conf"
    yield Path(os.environ.get("VIRTUAL_ENV") or sys.prefix, "pip.conf")
    if named:
        yield Path(named)
