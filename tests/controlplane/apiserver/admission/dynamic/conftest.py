from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from tests.controlplane.apiserver.admission.dynamic.hooks import Hooks, running_hooks


@pytest.fixture
async def hooks(tmp_path: Path) -> AsyncIterator[Hooks]:
    async with running_hooks(tmp_path) as running:
        yield running
