"""How the keys of a Compose service, other than `build` and `volumes`, become
Kubernetes objects.
"""

import pytest

from podling.deploy import checks
from podling.kube.objects import meta
from tests.podling.deploy.reading.folders import Read


def read(tmp_path, web, rest=""):
    return Read(tmp_path, {"compose.yaml": f"services:\n  web: {{image: i, {web}}}\n{rest}"})


def test_a_service_is_annotated_with_all_its_compose_aliases_and_host_ports(tmp_path):
    db = "  my_db: {image: i, container_name: DB1, networks: {default: {aliases: [a.b]}}, "
    db += "ports: ['81:80', '0.0.0.0:53:53/udp']}"
    found = read(tmp_path, "links: ['my_db:database']", db)
    assert found.web.needs == ["my-db"]
    assert meta.annotations(found.objects["Service/my-db"]) == {
        "podling.io/all-ports": "true",
        "podling.io/aliases": "a.b,database,db1,my_db",
        "podling.io/host-ports": "127.0.0.1:81:80/TCP,0.0.0.0:53:53/UDP",
    }
    assert meta.annotations(found.template("my-db"))["podling.io/own-names"].startswith("my-db,")


def test_only_published_ports_are_open_to_pods_outside_a_service_s_compose_networks(tmp_path):
    rest = "  db: {image: i, networks: [back]}\nnetworks: {back: {internal: true}}"
    found = read(tmp_path, "ports: [80], expose: [81]", rest).objects
    web, db = (found[f"NetworkPolicy/{each}-default"]["spec"] for each in ("web", "db"))
    assert web["ingress"][1:] == [{"ports": [{"port": 80, "protocol": "TCP"}]}]
    [peer] = db["ingress"][0]["from"]
    assert {tuple(each["values"]) for each in peer["podSelector"]["matchExpressions"]} == {("web",)}
    assert (web["policyTypes"], db["policyTypes"]) == (["Ingress"], ["Ingress", "Egress"])


@pytest.mark.parametrize(
    ("keys", "is_open"),
    [
        ("ports: ['127.0.0.1:81:80']", False),
        ("ports: ['[::1]:81:80'], expose: [80]", False),
        ("ports: ['127.0.0.1::80']", False),
        ("ports: ['127.0.0.1:81:80', '82:80']", True),
        ("ports: ['192.0.2.1:81:80']", True),
        ("ports: ['127.0.0.1:81:80'], x-podling: {domains: [a.example]}", True),
    ],
)
def test_a_port_that_is_published_only_at_localhost_is_closed_to_other_projects(
    tmp_path, keys, is_open
):
    _, rule = read(tmp_path, keys).objects["NetworkPolicy/web-default"]["spec"]["ingress"]
    assert rule["ports"] == [{"port": 80, "protocol": "TCP"}]
    admitted = [[*each["podSelector"]["matchLabels"].values()] for each in rule.get("from", ())]
    assert admitted == ([] if is_open else [["podling-ingress"]])


@pytest.mark.parametrize(
    ("keys", "may_complete"),
    [("", True), ("restart: on-failure", True), ("restart: always", False), ("expose: [1]", False)],
)
def test_a_service_without_ports_is_not_restarted_after_exit_0_unless_restart_is_always(
    tmp_path, keys, may_complete
):
    notes = meta.annotations(read(tmp_path, keys).template())
    assert ("podling.io/may-complete" in notes) == may_complete


def test_a_cpu_or_memory_limit_does_not_raise_the_request(tmp_path):
    assert read(tmp_path, "cpus: 1.5, mem_limit: 1k, mem_reservation: 512").container()[
        "resources"
    ] == {
        "limits": {"cpu": "1500m", "memory": "1024"},
        "requests": {"cpu": "0", "memory": "512"},
    }


def test_compose_security_tmpfs_user_and_ulimit_settings_reach_the_container(tmp_path):
    keys = (
        "read_only: true, tmpfs: ['/run:size=1k'], shm_size: 2k, cap_drop: [CAP_ALL],"
        " user: postgres,"
        "ulimits: {nofile: {soft: 1, hard: 2}, memlock: -1},"
        " security_opt: ['no-new-privileges:true']"
    )
    found = read(tmp_path, keys)
    assert found.container()["securityContext"] == {
        "readOnlyRootFilesystem": True,
        "capabilities": {"drop": ["ALL"]},
        "allowPrivilegeEscalation": False,
    }
    assert found.web.memory_mounts == {"/run": "1024", "/dev/shm": "2048"}
    notes = meta.annotations(found.template())
    assert (notes["podling.io/user"], notes["podling.io/ulimits"]) == (
        "postgres",
        "memlock=-1:-1,nofile=1:2",
    )


def test_a_scheduled_service_becomes_a_cron_job_without_a_service_object(tmp_path):
    found = read(tmp_path, "x-podling: {schedule: 0 3 * * *}").objects
    assert sorted(found) == ["CronJob/web", "NetworkPolicy/web-default"]
    assert found["CronJob/web"]["spec"]["schedule"] == "0 3 * * *"


def test_a_procfile_s_release_and_migrate_lines_run_as_jobs_in_order_before_web(tmp_path):
    found = Read(tmp_path, {"Procfile": "web: a\nmigrate: b\nrelease: c"})
    assert [each.needs for each in found.services.values()] == [
        ["release", "migrate"],
        ["release"],
        [],
    ]
    assert {"Job/migrate", "Job/release"} < found.objects.keys()


def test_a_procfile_command_that_uses_source_is_run_with_bash(tmp_path):
    found = Read(tmp_path, {"Procfile": "web: source a && b\nw: run --source a"})
    assert [each.command[0] for each in found.services.values()] == ["bash", "sh"]


def test_a_secret_variable_may_have_a_name_that_is_not_a_valid_key_of_a_secret(tmp_path):
    text = "services: {web: {image: i, environment: ['Db:Pin=$A', 'Log:Level=1']}}"
    found = Read(tmp_path, {"compose.yaml": text}, shell={"A": "hush"}).container()
    plain, secret = found["env"]
    assert (plain, secret["name"]) == ({"name": "Log:Level", "value": "1"}, "Db:Pin")
    assert "hush" not in str(found) and "envFrom" not in found


@pytest.mark.parametrize(
    ("keys", "port"),
    [
        ("image: postgres", 5432),
        ("image: 'example.com/library/postgres:17-alpine'", 5432),
        ("image: postgres, command: postgres -c max_connections=200", 5432),
        ("image: postgres, command: -c fsync=off", 5432),
        ("image: postgres, expose: [5433]", 5433),
        ("image: postgres, healthcheck: {test: pg_isready}", 0),
        ("image: postgres, environment: [PGPORT=5433]", 0),
        ("image: postgres, command: -p5433", 0),
        ("image: postgres, command: postgres --port=5433", 0),
        ("image: postgres, command: -c config_file=/etc/own.conf", 0),
        ("image: postgres, command: pg_dump -h db", 0),
        ("image: postgres, entrypoint: /backup.sh", 0),
        ("image: prometheuscommunity/postgres-exporter", 0),
    ],
)
def test_postgres_is_probed_at_5432_unless_its_settings_may_change_the_port(tmp_path, keys, port):
    found = read(tmp_path, "", f"  db: {{{keys}}}").objects
    assert checks.probed_port(found["Deployment/db"]) == port


def test_a_service_without_ports_gets_a_cluster_ip_unless_it_is_a_database(tmp_path):
    found = read(tmp_path, "", "  db: {image: postgres}").objects
    assert meta.annotations(found["Service/web"]) == {"podling.io/all-ports": "true"}
    assert [found[f"Service/{it}"]["spec"].get("clusterIP") for it in ("web", "db")] == [
        None,
        "None",
    ]


@pytest.mark.parametrize(
    ("keys", "is_noted"),
    [
        ("ports: [80], volumes: [/uploads]", True),
        ("ports: [80], volumes: [/uploads], deploy: {update_config: {order: start-first}}", False),
        ("ports: [80], volumes: [/uploads], deploy: {update_config: {order: stop-first}}", False),
        ("ports: [80], volumes: [/var/lib/mysql]", False),
        ("volumes: [/uploads]", False),
        ("ports: [80]", False),
    ],
)
def test_a_note_warns_that_a_web_service_with_a_volume_is_down_during_each_deploy(
    tmp_path, keys, is_noted
):
    notes = read(tmp_path, keys).project.notes
    assert any("order: start-first" in each for each in notes) == is_noted
