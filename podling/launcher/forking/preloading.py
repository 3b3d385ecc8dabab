"""Speeds up the import of commands and programs, which is most of a new cluster's startup time."""

import contextlib
import dataclasses
import gc
import importlib.util
import marshal
import os
from collections.abc import Iterator
from pathlib import Path
from types import CodeType
from typing import Any

AUTHORITIES = "SSL_CERT_FILE"
"""The environment variable that tells OpenSSL where the system's CA bundle is."""

_done: set[str] = set()


@contextlib.contextmanager
def fast_imports(name: str) -> Iterator[None]:
    """Speed up the imports in this block, and exclude their objects from garbage collection.

    Collections would find no garbage among them, and would copy every page that forked processes
    share. `name` identifies the block and its cache file. Blocks must not be nested.
    """
    if name in _done:
        yield
        return
    cache = Path(importlib.util.cache_from_source(__file__)).with_suffix(f".{name}")
    gc.disable()
    try:
        with cached_dataclasses(cache):
            yield
        _done.add(name)
    finally:
        gc.freeze()
        gc.enable()


@contextlib.contextmanager
def without_system_authorities() -> Iterator[None]:
    """Keep aiohttp from loading the system's CA bundle on import; cluster connections name their
    CA.
    """
    authorities = os.environ.get(AUTHORITIES)
    os.environ[AUTHORITIES] = os.devnull
    try:
        yield
    finally:
        del os.environ[AUTHORITIES]
        if authorities is not None:
            os.environ[AUTHORITIES] = authorities


@contextlib.contextmanager
def cached_dataclasses(path: Path) -> Iterator[None]:
    """Keep the byte-code of generated methods in `path`, as Python keeps that of modules.

    `dataclasses` writes each method as text and hands it to `exec`, at every start. The text is the
    key, so nothing is ever stale; a Python that works differently only loses the gain.
    """
    compiled: dict[str, CodeType] = {}
    with contextlib.suppress(OSError, EOFError, ValueError, TypeError):
        compiled.update(marshal.loads(path.read_bytes()))
    known = len(compiled)

    def execute(source: str, *namespaces: Any) -> None:
        if source not in compiled:
            compiled[source] = compile(source, "<string>", "exec")
        exec(compiled[source], *namespaces)  # noqa: S102

    vars(dataclasses)["exec"] = execute
    try:
        yield
    finally:
        del vars(dataclasses)["exec"]
    if len(compiled) > known:
        from podling.cluster.private_files import write_private

        with contextlib.suppress(OSError):  # the installation may be read-only
            write_private(path, marshal.dumps(compiled), durable=True)
