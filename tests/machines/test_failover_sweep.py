"""No fault makes a deployed PostgreSQL lose a commit, and its site comes back by itself.

`FAILOVER_SWEEP` has further options of `failover.sweep`, such as
`--faults 50 --megabytes 2000 --programs FOLDER`.
"""

import os
import shlex
import shutil

import pytest

from tests.machines.database import HAS_PROGRAMS
from tests.machines.failover import sweep
from tests.machines.failover.clients import Commit, superseded


@pytest.mark.release
@pytest.mark.timeout(6 * 3600)
@pytest.mark.skipif(
    not (HAS_PROGRAMS and shutil.which("redis-server") and shutil.which("newuidmap")),
    reason="this needs restic, postgresql, redis and uidmap",
)
def test_a_site_keeps_every_commit_through_seeded_faults(tmp_path):
    more = shlex.split(os.environ.get("FAILOVER_SWEEP", ""))
    sweep.main([str(tmp_path), "--faults=9", "--megabytes=100", *more])


@pytest.mark.release
def test_the_clients_notice_a_former_primary_that_still_acknowledges():
    in_flight, new, late = Commit(1, "a", 1, 4, 1), Commit(2, "b", 2, 3, 2), Commit(3, "a", 5, 6, 1)
    assert superseded([in_flight, new, late]) == [late]
