import os

import pytest

from tests.podling.deploy.dependencies.python.made_indexes import serving


@pytest.fixture
def index(tmp_path, monkeypatch, cache):
    """Return a server of indexes, whose folder `public` stands for PyPI."""
    for name in [each for each in os.environ if each.startswith("PIP_")]:
        monkeypatch.delenv(name)
    monkeypatch.delenv("UV_OFFLINE")
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / "config"))
    with serving(tmp_path / "indexes") as server:
        monkeypatch.setenv("UV_DEFAULT_INDEX", server.url("public"))
        yield server
