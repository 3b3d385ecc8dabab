"""Speeds up the import of commands and programs, which is most of a new cluster's startup time."""

import contextlib
import ctypes
import dataclasses
import gc
import importlib
import importlib.util
import marshal
import os
import re
import sys
import threading
from array import array
from collections.abc import Iterator
from pathlib import Path
from types import ModuleType, SimpleNamespace
from typing import Any

from podling.cluster.private_files import write_private

AUTHORITIES = "SSL_CERT_FILE"
"""The environment variable that tells OpenSSL where the system's CA bundle is."""


def preload(module: str) -> ModuleType:
    """Import a module, and exclude the imported objects from garbage collection.

    Collections would find no garbage among them, and would copy every page that forked processes
    share.
    """
    if module in sys.modules:
        return sys.modules[module]
    cache = Path(importlib.util.cache_from_source(__file__)).with_suffix(f".{module}")
    is_alone = threading.active_count() == 1
    patterns = cached_patterns(Path(f"{cache}.patterns")) if is_alone else contextlib.nullcontext()
    gc.disable()
    try:
        with cached_dataclasses(cache), patterns:
            return importlib.import_module(module)
    finally:
        gc.freeze()
        gc.enable()
        # Only glibc has this. Memory that the imports have freed would otherwise be kept for good.
        if trim := getattr(ctypes.CDLL(None), "malloc_trim", None):
            trim(0)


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
    with _kept(path) as compiled:

        def execute(source: str, *namespaces: Any) -> None:
            if source not in compiled:
                compiled[source] = compile(source, "<string>", "exec")
            exec(compiled[source], *namespaces)  # noqa: S102

        vars(dataclasses)["exec"] = execute
        try:
            yield
        finally:
            del vars(dataclasses)["exec"]


@contextlib.contextmanager
def cached_patterns(path: Path) -> Iterator[None]:
    """Keep the code of regular expressions in `path`. No other thread may be running.

    `re` translates each pattern in Python, at every start, and hands the code to its engine in C.
    """
    compiler = vars(re)["_compiler"]
    translate, engine = compiler.compile, compiler._sre
    # With this in the engine's place, a translation returns what it would have handed over.
    recorder = SimpleNamespace(**vars(engine) | {"compile": lambda *arguments: arguments})
    with _kept(path) as translated:

        def compile_pattern(pattern: Any, flags: int = 0) -> Any:
            if type(pattern) not in (str, bytes):
                return translate(pattern, flags)
            key = f"{sys.hexversion} {flags:d} {pattern!r}"
            if key not in translated:
                compiler._sre = recorder
                try:
                    _, all_flags, code, *groups = translate(pattern, flags)
                finally:
                    compiler._sre = engine
                # As bytes, since thousands of freed numbers would leave holes in shared pages.
                translated[key] = int(all_flags), array("I", code).tobytes(), *groups
            all_flags, code, *groups = translated[key]
            return engine.compile(pattern, all_flags, array("I", code).tolist(), *groups)

        compiler.compile = compile_pattern
        try:
            yield
        finally:
            compiler.compile = translate


@contextlib.contextmanager
def _kept(path: Path) -> Iterator[dict[str, Any]]:
    """Yield the entries of a cache file, and write it again if some were added."""
    entries: dict[str, Any] = {}
    with contextlib.suppress(OSError, EOFError, ValueError, TypeError):
        entries.update(marshal.loads(path.read_bytes()))
    known = len(entries)
    yield entries
    if len(entries) > known:
        with contextlib.suppress(OSError):  # the installation may be read-only
            write_private(path, marshal.dumps(entries))
