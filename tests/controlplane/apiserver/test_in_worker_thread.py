"""The tests of admission, validation and patches once more, with all work in the worker thread.

Only large objects take that path, and few tests have one. To debug a failure, set the variable
`ALL_WORK_IS_HEAVY` of `api.py`, and run the test that has failed.
"""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.controlplane.apiserver.api import ALL_WORK_IS_HEAVY, Api

HERE = Path(__file__)
REPEATED = """
    admission/dynamic admission/plugins admission/test_chain.py custom_resources emulation registry
    rest/handlers/test_subresources.py rest/test_narrow_writes.py rest/test_server_side_apply.py
    strategies/batch strategies/core test_as_upstream.py test_bad_input.py test_every_kind.py
    test_write_options.py
"""


async def test_small_work_goes_to_the_thread_only_in_the_second_run(api: Api) -> None:
    assert bool(api.core.heavy.done) == bool(os.environ.get(ALL_WORK_IS_HEAVY))


@pytest.mark.release
@pytest.mark.timeout(600)
def test_the_thread_gives_the_same_answers(tmp_path: Path) -> None:
    paths = [HERE, *(HERE.parent / name for name in REPEATED.split())]
    own_files = [f"--basetemp={tmp_path / 't'}", "-o", f"cache_dir={tmp_path / 'cache'}"]
    done = subprocess.run(
        [sys.executable, "-m", "pytest", "-q", "--tiers=first_tier", *own_files, *paths],
        env=os.environ | {ALL_WORK_IS_HEAVY: "1"},
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == 0, done.stdout + done.stderr
