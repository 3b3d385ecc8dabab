import sys
import textwrap

import pytest

from tests.podling.tools.explore.variants import EXAMPLE, create, delete, install

QUICK = {"settle": 1, "patience": 3, "service_account": "default/site-operator"}


@pytest.fixture(scope="session")
def podling_prepare():
    return install


@pytest.fixture
def explore(podling_explore, tmp_path, request, monkeypatch):
    """A function that explores a program which has `sites` and the corrected `reconcile`."""
    monkeypatch.setattr(request.config.option, "podling_timeline", str(tmp_path))

    def run(program, steps=(create, delete), **options):
        head = "import json, os, random, sys, time\nimport sites\nfrom fixed import reconcile\n"
        (file := tmp_path / "main.py").write_text(head + textwrap.dedent(program))
        environment = {"PYTHONPATH": str(EXAMPLE), **options.pop("env", {})}
        return podling_explore([sys.executable, file], steps, env=environment, **QUICK | options)

    return run
