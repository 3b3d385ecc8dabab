"""Which of a Compose service's volumes become claims, and how those claims are named."""

import subprocess

import pytest

from podling.deploy.model import ProjectError
from podling.deploy.reading.folder import Past
from tests.podling.deploy.packing.made_projects import write
from tests.podling.deploy.reading.folders import Read


def read(tmp_path, web, rest="", files=None, **past):
    text = f"services:\n  web: {{image: i, {web}}}\n{rest}"
    return Read(tmp_path, {"compose.yaml": text} | (files or {}), Past(**past))


@pytest.mark.parametrize(
    ("declared", "claims", "name"),
    [
        ("{db: {name: customers}}", {"old": "customers"}, "old"),
        ("{db: {name: customers}}", {"db": ""}, "db"),
        ("{db: {name: shop_old}}", {"old": "shop_old"}, "old"),
        ("{db: }", {"other": "shop_db"}, "other"),
        ("{db: {name: orders}}", {"db": "customers"}, "db-1c168adb"),
    ],
)
def test_a_named_volume_keeps_its_existing_claim_when_its_key_in_the_file_is_renamed(
    tmp_path, declared, claims, name
):
    found = read(tmp_path, "volumes: [db:/a]", f"volumes: {declared}", claims=claims)
    assert [each.name for each in found.web.claims] == [name]


def test_a_bind_mounted_folder_never_reuses_the_claim_of_a_named_volume(tmp_path):
    found = read(
        tmp_path, "volumes: [./data:/a, data:/b]", "volumes: {data: }", claims={"data": ""}
    )
    assert [each.name == "data" for each in found.web.claims] == [False, True]


@pytest.mark.parametrize(
    ("keys", "declared", "claims", "targets"),
    [
        ("", ["/data"], {}, ["/data"]),
        ("volumes: [/data]", ["/data/db", "/keys"], {}, ["/data", "/keys"]),
        (
            "volumes: [/var/lib/postgresql/a]",
            ["/var/lib/postgresql"],
            {},
            ["/var/lib/postgresql/a"],
        ),
        ("tmpfs: /data", ["/data"], {}, []),
        ("scale: 2", ["/cache"], {}, []),
        ("", None, {"web-data": "web:/data"}, ["/data"]),
        ("", [], {"web-data": "web:/data"}, []),
    ],
)
def test_a_volume_that_the_image_declares_gets_a_claim_unless_another_mount_covers_it(
    tmp_path, keys, declared, claims, targets
):
    found = read(tmp_path, keys, claims=claims, volumes_of=lambda _: declared)
    assert [each.target for each in found.web.claims] == targets


@pytest.mark.parametrize(
    ("source", "files", "is_volume", "is_seeded"),
    [
        ("./state", {}, True, False),
        ("/absent/state", {}, True, False),
        ("./state", {"state/.gitkeep": ""}, True, True),
        ("./state", {"state/a": "", ".gitignore": "state"}, True, True),
        ("./uploads", {"uploads/a.png": ""}, True, True),
        ("./instance", {"instance/a.sqlite3": ""}, True, True),
        ("./dist", {}, False, False),
        ("./dist", {"dist/a.js": "", ".gitignore": "dist"}, False, False),
        ("./conf", {"conf/a": ""}, False, False),
    ],
)
def test_a_writable_folder_of_data_becomes_a_volume(tmp_path, source, files, is_volume, is_seeded):
    found = read(tmp_path, f"volumes: ['{source}:/a']", files=files)
    assert [bool(each.seed) for each in found.web.claims] == ([is_seeded] if is_volume else [])
    assert len(found.web.mounts) != is_volume
    assert any("lives in the volume" in each for each in found.project.notes) == is_volume


def test_a_folder_tracked_by_git_is_mounted_read_only_unless_it_already_has_a_claim(tmp_path):
    root = write(tmp_path / "shop", {"data/a.json": "", "backups/old.sql": ""})
    for words in ("init",), ("add", "."):
        subprocess.run(["git", "-C", root, *words], check=True, capture_output=True)
    assert read(tmp_path, "volumes: [./data:/a]").web.mounts
    assert read(tmp_path, "volumes: [./backups:/a]").web.claims
    assert read(tmp_path, "volumes: [./data:/a]", claims={"data": "./data"}).web.claims


def test_a_bind_mount_of_the_project_into_an_image_becomes_read_only_packed_code(tmp_path):
    [mount] = read(tmp_path, "volumes: [.:/srv, /srv/node_modules]").container()["volumeMounts"]
    assert mount == {"name": "code-0", "mountPath": "/srv", "readOnly": True, "subPath": "app"}


def test_services_that_share_volumes_run_on_one_node_with_one_pod_of_each_service_at_a_time(
    tmp_path,
):
    rest = "  w: {image: i, volumes: [a:/a]}\n  x: {image: i, volumes: [c:/c]}\n"
    rest += "volumes: {a: , b: , c: }"
    found = read(tmp_path, "volumes: [a:/a, b:/b]", rest)
    groups = [
        found.template(it)["metadata"]["labels"].get("podling.io/volumes") for it in found.services
    ]
    assert groups == ["a", "a", None]
    [[term]] = found.template("w")["spec"]["affinity"]["podAntiAffinity"].values()
    assert term["labelSelector"]["matchLabels"]["app.kubernetes.io/name"] == "w"


def test_start_first_lets_replicas_share_a_volume_unless_it_holds_a_database(tmp_path):
    shared = "deploy: {replicas: 2, update_config: {order: start-first}}"
    spec = read(tmp_path, f"volumes: [/uploads], {shared}").objects["Deployment/web"]["spec"]
    assert (spec["replicas"], spec["strategy"]["type"]) == (2, "RollingUpdate")
    assert "affinity" not in spec["template"]["spec"]
    with pytest.raises(ProjectError, match="holds a database"):
        read(tmp_path, shared, volumes_of=lambda _: ["/var/lib/postgresql/data"])


def test_a_missing_bind_source_is_an_error_for_a_file_but_empty_for_a_read_only_folder(tmp_path):
    with pytest.raises(ProjectError, match=r"a\.conf does not exist"):
        read(tmp_path, "volumes: [./a.conf:/etc/a.conf]")
    web = read(tmp_path, "volumes: ['./conf.d:/etc/conf.d:ro']").web
    assert (web.claims, web.mounts) == ([], [("/etc/conf.d", {})])


def test_a_well_known_database_image_gets_its_volume_even_if_its_registry_does_not_answer(tmp_path):
    found = read(tmp_path, "", "  db: {image: 'library/mongo:8'}")
    assert [each.targets for each in found.services.values()] == [[], ["/data/db"]]


def test_the_settings_of_a_named_volume_become_annotations_of_its_claim(tmp_path):
    declared = "volumes: {db: {x-podling: {copy_interval: off, max_pause: 0}}}"
    claim = read(tmp_path, "volumes: [db:/a]", declared).objects["PersistentVolumeClaim/db"]
    notes = claim["metadata"]["annotations"]
    assert (notes["podling.io/copy-interval"], notes["podling.io/max-pause"]) == ("off", "0")


@pytest.mark.parametrize(
    ("settings", "words"),
    [
        ("{copy_interval: 5}", "`copy_interval` must be `off`, or a duration"),
        ("{copy_interval: 0s}", "of 1s or more"),
        ("{copy_interval: [1s]}", "`copy_interval` must be"),
        ("{max_pause: off}", "`max_pause` must be 0, or a duration"),
        ("{max_pause: ''}", "`max_pause` must be"),
        ("{max_pause: 2h}", "of up to 1h"),
        ("{max-pause: 1s}", "`max-pause` is not supported; write `max_pause`"),
        ("often", "expected a mapping"),
    ],
)
def test_an_invalid_setting_of_a_volume_is_reported_once(tmp_path, settings, words):
    with pytest.raises(ProjectError) as refusal:
        read(tmp_path, "volumes: [db:/a]", f"volumes: {{db: {{x-podling: {settings}}}}}")
    (problem,) = refusal.value.args
    assert "volumes.db" in problem and words in problem
