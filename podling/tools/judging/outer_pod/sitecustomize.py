"""Hides from a Python program the ServiceAccount of the pod in which Podling runs.

kopf, lightkube and pykube prefer its token to $KUBECONFIG, and a pod is rarely allowed to mount
something over it. This guards against accidents only.

Python imports a module of this name when it starts. That may be any Python of the user's, so this
imports nothing of Podling.
"""

from __future__ import annotations

import errno
import os
import sys

ACCOUNT = "/var/run/secrets/kubernetes.io/serviceaccount"


class Hiding:
    """A context in which `open` and `os.path.exists` do not find the ServiceAccount's files."""

    def __init__(self) -> None:
        self._exists = os.path.exists
        self._depth = 0
        sys.addaudithook(self._audit)  # It can never be removed.

    def __enter__(self) -> None:
        self._depth += 1
        os.path.exists = lambda path: not self._hides(path) and self._exists(path)

    def __exit__(self, *_: object) -> None:
        self._depth -= 1
        if not self._depth:
            os.path.exists = self._exists

    def _hides(self, path: object) -> bool:
        return self._depth > 0 and f"{path!s}/".startswith(f"{ACCOUNT}/")

    def _audit(self, event: str, arguments: tuple[object, ...]) -> None:
        if event == "open" and self._hides(arguments[0]):
            reason = "Podling hides the ServiceAccount of the outer cluster"
            raise FileNotFoundError(errno.ENOENT, reason, arguments[0])


if __name__ == "sitecustomize":
    Hiding().__enter__()
    # Import the sitecustomize that this one shadows. Python ignores the error if there is none.
    sys.path.remove(os.path.dirname(__file__))
    del sys.modules[__name__]
    import sitecustomize  # type: ignore[import-not-found]  # noqa: F401
