"""A pytest plugin that gives the whole run one temporary home, so the user's stays as it is.

All workers share it, because Podling records there which networks their clusters have taken.
"""

import os
import shutil
import tempfile
from functools import partial
from pathlib import Path

import pytest

SETTINGS = (".gitconfig", ".config/pip", ".pip")
"""What tests read in the real home: the checkouts that git trusts, and the index that pip uses."""
OVERRIDES = (
    *("XDG_CACHE_HOME", "XDG_CONFIG_HOME", "XDG_DATA_HOME", "XDG_STATE_HOME"),
    *("KUBECACHEDIR", "KUBECONFIG", "PODLING_DIR", "PODLING_KIND_DIR"),
)
"""The variables that would lead back into the real home."""


def pytest_configure(config):
    if hasattr(config, "workerinput"):
        return
    home = Path(tempfile.mkdtemp(prefix="podling-test-home-"))
    config.add_cleanup(partial(shutil.rmtree, home, ignore_errors=True))
    for name in SETTINGS:
        if os.path.exists(real := os.path.expanduser(f"~/{name}")):
            (home / name).parent.mkdir(exist_ok=True)
            (home / name).symlink_to(real)
    patch = pytest.MonkeyPatch()
    config.add_cleanup(patch.undo)
    patch.setenv("HOME", str(home))
    for name in OVERRIDES:
        patch.delenv(name, raising=False)
    # Go would otherwise compile its standard library again in every run.
    patch.setenv("GOCACHE", str(config.rootpath / ".cache/go/build"))
    patch.setenv("GOPATH", str(config.rootpath / ".cache/go"))
    patch.setenv("GOFLAGS", f"{os.environ.get('GOFLAGS', '')} -modcacherw")
