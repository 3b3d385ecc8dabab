"""A running PostgreSQL is saved by its base backup, and any restore gives a lone primary."""

import glob
import os
import shlex
import shutil
import tarfile
from pathlib import Path

import pytest

from podling.operate.backups import backup_files, contents
from podling.operate.volumes.backup_stream import Group
from podling.operate.volumes.changes import Put
from tests.machines.lan import USER, until

SERVERS = glob.glob("/usr/lib/postgresql/*")
pytestmark = [
    pytest.mark.release,
    pytest.mark.timeout(900),
    pytest.mark.skipif(not SERVERS, reason="PostgreSQL is not installed"),
]

COMPOSE = f"""
services:
  app: {{image: python, command: sleep inf, init: true, volumes: [a-files:/files]}}
  db:
    image: postgres:{Path(max(SERVERS, default="15")).name}
    environment: {{POSTGRES_USER: shop, POSTGRES_PASSWORD: hush}}
    volumes: [data:/var/lib/postgresql/data]
volumes: {{a-files: , data: }}
"""
IN_DB = "podling kubectl -n shop exec deployment/db --"
OWNERS = f"""{IN_DB} sh -c 'cd $PGDATA; stat -c "%n %u %g %a" . base global/pg_control *.conf'"""


def sql(*statements):
    commands = shlex.join(word for each in statements for word in ("-c", each))
    return f"timeout 30 {IN_DB} env PGPASSWORD=hush psql -U shop -qAt {commands}"


def saved(path):
    """Return whether each volume in a backup, in their order, is a base backup."""
    found = []
    with backup_files.decompressed(path) as stream, tarfile.open(None, "r|", stream) as archive:
        for record in contents.volume_records(archive):
            if isinstance(record, Group):
                found.append(False)
            elif isinstance(record, Put) and record.item.entry.path.endswith(b"backup_label"):
                found[-1] = True
    return found


@pytest.mark.parametrize(("lan", "is_remote"), [(USER, True), (0, False)], indirect=["lan"])
def test_a_database_is_restored_as_a_lone_primary(lan, is_remote):
    if is_remote:
        one, owner = lan.cluster("node")
        one("podling kubectl cordon node-vm1")
    else:
        one = owner = lan[1]
        one("podling up --replicas 1 --nodes 1")
    (folder := one.home / "shop").mkdir()
    os.chown(folder, lan.user, lan.user)
    (folder / "compose.yaml").write_text(COMPOSE)
    one("podling deploy shop")
    one(sql("CREATE TABLE t AS SELECT generate_series(1, 1000) n"))
    one(sql("ALTER SYSTEM SET synchronous_standby_names = 'podling_standby_1'"))
    owners = one(OWNERS)

    one("podling backup base")
    assert saved(one.home / "base") == [True, False]
    one(sql("SELECT pg_create_physical_replication_slot('mine')", "INSERT INTO t VALUES (0)"))
    one("podling backup files")
    assert saved(one.home / "files") == [False, False]

    for name, expected in (("base", "1001\n"), ("files", "1002\nmine\n")):
        one("podling kubectl -n shop scale deployment/db --replicas 0")
        one("podling kubectl -n shop wait --for delete pods -l app.kubernetes.io/name=db")
        shutil.copy(one.home / name, owner.home / "saved")
        os.chown(owner.home / "saved", lan.user, lan.user)
        until(owner, "podling volume restore shop/data --from saved")
        one("podling kubectl -n shop scale deployment/db --replicas 1")
        one("podling kubectl -n shop rollout status deployment/db")
        until(one, sql("SELECT 1"))
        slots = "SELECT slot_name FROM pg_replication_slots"
        assert one(sql("INSERT INTO t VALUES (0)", "SELECT count(*) FROM t", slots)) == expected
        assert one(OWNERS) == owners
