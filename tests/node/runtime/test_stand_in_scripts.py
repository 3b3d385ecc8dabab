"""The entrypoints of stand-ins, run without a runtime as at the level `process`."""

import os
import shutil
import subprocess
from dataclasses import replace

import pytest

from podling.node.cripb import api_pb2 as cri
from podling.node.runtime.official_images.catalogue import IMAGES
from podling.node.runtime.official_images.stand_in import NotInstalled, StandIn
from tests.podling.deploy.packing.made_projects import write

pytestmark = pytest.mark.also_as_root
HOME = "/var/lib/postgresql"


def container(volumes, **variables):
    return cri.ContainerConfig(
        mounts=[cri.Mount(container_path=at, host_path=str(path)) for at, path in volumes.items()],
        envs=[cri.KeyValue(key=name, value=value.encode()) for name, value in variables.items()],
    )


def run(image, config, root, *command):
    try:
        argv = StandIn(image, config, root, os.defpath).relocate([*image.entrypoint, *command])
    except NotInstalled as error:
        pytest.skip(f"{image.name} is not installed: {error}")
    variables = {each.key: each.value.decode() for each in config.envs}
    done = subprocess.run(argv, env=variables, capture_output=True, text=True, timeout=60)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


@pytest.mark.parametrize(
    ("mounted", "written", "expected"),
    [
        ([HOME], "", "data"),
        ([f"{HOME}/18/docker"], "", "18/docker"),
        ([f"{HOME}/18"], "", "18/docker"),
        ([HOME, f"{HOME}/18/docker/"], "", "18/docker"),
        ([HOME, f"{HOME}/18/docker"], "data/PG_VERSION", "data"),
        ([f"{HOME}/data", f"{HOME}/18/docker"], "PG_VERSION", "data"),
    ],
)
def test_postgres_writes_into_a_volume_and_stays_with_its_data(
    tmp_path, mounted, written, expected
):
    write(tmp_path / "0", {written: "15"} if written else {})
    config = container({path: tmp_path / str(number) for number, path in enumerate(mounted)})
    StandIn(replace(IMAGES["postgres"], programs=("sh",)), config, tmp_path / "root", os.defpath)
    assert [e.value.decode() for e in config.envs if e.key == "PGDATA"] == [f"{HOME}/{expected}"]


@pytest.mark.ci
def test_init_scripts_of_postgres_get_the_helpers_and_the_servers_options(tmp_path):
    script = """
        "${psql[@]}" -Atc 'show wal_level'
        docker_process_sql -At <<<'show cluster_name'
    """
    volumes = {"/docker-entrypoint-initdb.d": write(tmp_path / "init", {"a.sh": script})}
    config = container(
        volumes,
        POSTGRES_PASSWORD="secret",
        POSTGRES_INITDB_ARGS="--no-sync",
        POSTGRES_INITDB_WALDIR=f"{HOME}/wal",
    )
    # This script replaces the lasting server by a program that ends at once.
    stop = 'echo \'exec true\' >"$PODLING_ROOT/bin/postgres"; chmod +x "$PODLING_ROOT/bin/postgres"'
    write(tmp_path / "init", {"z.sh": stop})
    options = "-c", "wal_level=logical", "-c", "cluster_name=it's $a b", "-p", "6000"
    output = run(IMAGES["postgres"], config, tmp_path / "root", *options)
    assert {"logical", "it's $a b"} <= set(output.splitlines())
    assert (tmp_path / f"root{HOME}/data/pg_wal").resolve() == tmp_path / f"root{HOME}/wal"


@pytest.mark.skipif(not shutil.which("envsubst"), reason="envsubst is not installed")
def test_nginx_runs_scripts_in_order_and_fills_in_only_the_chosen_variables(tmp_path):
    scripts = {
        "5-first.envsh": "#!/bin/sh\nexport MY_NAME=shop",
        "30-last.sh": '#!/bin/sh\ncat "$PODLING_ROOT/etc/nginx/conf.d/a.conf"',
        "40-plain.sh": "exit 1",
    }
    volumes = {
        "/docker-entrypoint.d": write(tmp_path / "scripts", scripts),
        "/etc/nginx/templates": write(tmp_path / "t", {"a.conf.template": "$MY_NAME $host\n"}),
    }
    config = container(volumes, NGINX_ENVSUBST_FILTER="^MY_", host="wrong")
    output = run(replace(IMAGES["nginx"], programs=("true",)), config, tmp_path / "root", "nginx")
    assert output.startswith("shop $host\n")
    assert "40-plain.sh, which is not executable" in output
