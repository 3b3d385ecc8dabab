"""The Kubernetes objects that are made from a folder's compose file, Procfile or command."""

import base64

import pytest

from podling.deploy import manifests, own_objects
from podling.deploy.model import ProjectError
from podling.deploy.reading.folder import Choices, Folder


@pytest.fixture
def shop(tmp_path):
    (tmp_path / "shop").mkdir()
    return tmp_path / "shop"


def objects(shop, *, salt=b"salt", secrets=(), command=(), **scale):
    project = Folder(shop, {}, Choices(command=command, scale=scale)).project()
    named = own_objects.Secrets("shop", salt, secrets)
    made = manifests.objects(project, {str(shop): "packed"}, named)
    return {
        f"{each['kind']}/{each['metadata']['name']}": each for each in [*named.made.values(), *made]
    }


def compose(shop, web, rest="", **scale):
    (shop / "compose.yaml").write_text(f"services:\n  web: {{{web}}}\n{rest}")
    return objects(shop, **scale)


def pod(found, name="Deployment/web"):
    return found[name]["spec"]["template"]["spec"]


def secrets(found):
    return [each for each in found.values() if each["kind"] == "Secret"]


def values(found):
    data = (item for each in secrets(found) for item in each["data"].items())
    return {key: base64.b64decode(value).decode() for key, value in data}


def test_a_procfile_becomes_a_release_job_followed_by_a_web_deployment_with_an_ingress(shop):
    (shop / "Procfile").write_text("web: A='b c' run $PORT 2>&1\n# no\nrelease: a && b\nw: work")

    found = objects(shop, web=2)

    assert list(found).index("Job/release") < list(found).index("Deployment/web")
    [web] = pod(found)["containers"]
    assert web["command"] == ["sh", "-c", "A='b c' exec run $PORT 2>&1"]
    assert web["env"] == [{"name": "PORT", "value": "8000"}]
    assert web["readinessProbe"]["tcpSocket"] == {"port": 8000} and web["lifecycle"]["preStop"]
    assert pod(found, "Job/release")["containers"][0]["command"][2] == "a && exec b"
    assert found["Service/w"]["spec"]["clusterIP"] == "None"
    assert found["Ingress/web"]["spec"]["rules"][0]["host"] == "shop.localhost"
    assert "PodDisruptionBudget/web" in found and "PodDisruptionBudget/w" not in found


@pytest.mark.parametrize(
    ("keys", "has_init", "script"),
    [
        ("build: .", True, "exec run"),
        ("build: ., init: false", False, "exec run"),
        ("image: a", False, "run"),
        ("image: a, init: true", True, "run"),
    ],
)
def test_only_packed_code_gets_an_init_process_and_exec_so_that_sigterm_reaches_it(
    shop, keys, has_init, script
):
    spec = pod(compose(shop, f"{keys}, command: sh -c run"))

    assert spec.get("shareProcessNamespace", False) == has_init
    [web] = spec["containers"]
    assert web.get("command", web.get("args")) == ["sh", "-c", script]


def test_dollar_signs_in_a_command_are_escaped_so_that_kubernetes_does_not_expand_them(shop):
    found = objects(shop, command=["echo", "$(PORT)", "$$"])

    assert pod(found)["containers"][0]["command"] == ["echo", "$$(PORT)", "$$$$"]


def test_a_secret_is_named_by_its_content_and_salt_unless_an_equal_one_is_stored(shop):
    (shop / "Procfile").write_text("web: run")
    (shop / ".env").write_text("PIN=1")
    first = objects(shop)

    assert objects(shop) == first != objects(shop, salt=b"other")
    assert objects(shop, salt=b"other", secrets=secrets(first)) == first
    (shop / ".env").write_text("PIN=2")
    assert objects(shop, secrets=secrets(first)).keys() != first.keys()


def test_literal_environment_values_stay_plain_text_while_interpolated_ones_become_secrets(shop):
    (shop / ".env").write_text("PIN=hush\nUNUSED=1")
    (shop / "web.env").write_text("A=lost\nF=file")
    given = "{<<: &x {A: no}, B: 010, C: 22:22, D: 'x${PIN}', PIN: null}"

    found = compose(shop, f"image: i, x-y: z, env_file: web.env, environment: {given}")

    plain = {each["name"]: each["value"] for each in pod(found)["containers"][0]["env"]}
    assert plain == {"A": "no", "B": "010", "C": "22:22"}
    assert values(found) == {"D": "xhush", "PIN": "hush", "F": "file"}


def test_a_service_that_writes_to_a_volume_never_runs_two_pods_at_once(shop):
    found = compose(shop, "image: i, volumes: ['db_data:/data']", "volumes: {db_data: }")

    assert "PersistentVolumeClaim/db-data" in found
    assert found["Deployment/web"]["spec"]["strategy"] == {"type": "Recreate"}
    assert found["Deployment/web"]["spec"]["replicas"] == 1
    assert pod(found)["volumes"][0]["persistentVolumeClaim"] == {"claimName": "db-data"}
    [[term]] = pod(found)["affinity"]["podAntiAffinity"].values()
    assert term["labelSelector"] == {"matchLabels": {"writes.podling.io/db-data": "true"}}
    with pytest.raises(ProjectError, match="only one replica"):
        objects(shop, web=2)


def test_a_service_can_be_scaled_to_zero_replicas(shop):
    assert compose(shop, "image: i, scale: 0")["Deployment/web"]["spec"]["replicas"] == 0


def test_zero_or_empty_replicas_are_not_replaced_by_the_default(shop):
    found = compose(shop, "image: i, deploy: {replicas: 0}")

    assert found["Deployment/web"]["spec"]["replicas"] == 0
    with pytest.raises(ProjectError, match="deploy: "):
        compose(shop, "image: i, deploy: {replicas: ''}")


def test_spreading_replicas_ignores_nodes_with_taints_that_they_do_not_tolerate(shop):
    [spread] = pod(compose(shop, "image: i, scale: 2"))["topologySpreadConstraints"]

    assert spread["nodeTaintsPolicy"] == "Honor"


def test_a_bind_mounted_file_is_mounted_from_a_secret_with_a_sub_path(shop):
    (shop / "a.conf").write_text("a")

    spec = pod(compose(shop, "image: i, volumes: ['./a.conf:/etc/a.conf:ro']"))

    [volume], [mount] = spec["volumes"], spec["containers"][0]["volumeMounts"]
    [item] = volume["secret"]["items"]
    assert (mount["name"], mount["subPath"], item["mode"]) == (volume["name"], item["path"], 0o644)


def test_a_read_only_bind_mounted_directory_is_uploaded_without_its_env_file(shop):
    (shop / "conf/sub").mkdir(parents=True)
    (shop / "conf/sub/a").write_text("a")
    (shop / "conf/.env").write_text("hush")

    found = compose(shop, "image: i, volumes: ['./conf:/etc/conf:ro']")

    assert list(values(found).values()) == ["a"]
    assert pod(found)["volumes"][0]["secret"]["items"][0]["path"] == "sub/a"


@pytest.mark.parametrize("port", ["127.0.0.1:8080:80", "5432:5432", "80/udp"])
def test_a_localhost_database_or_udp_port_gets_no_ingress(shop, port):
    assert "Ingress/web" not in compose(shop, f"image: i, ports: ['{port}']")


@pytest.mark.parametrize(
    ("web", "rest", "problem"),
    [
        ("volumes: ['..:/data:ro']", "", "belongs to this machine"),
        ("volumes: ['/var/run/absent.sock:/a']", "", "belongs to this machine"),
        ("command: a && b", "", "no shell reads `&`"),
        ("network_mode: host", "", "needs the host"),
        ("volumes: ['v:/data']", "", "declare v"),
        ("", "volumes: {v: {external: true}}", "`external` is not supported"),
        ("depends_on: [web]", "", "depend on each other"),
        ("depends_on: [db]", "", "db, which is not a service"),
        ("depends_on: [databse]", "  database: {image: i}", "did you mean database"),
        ("", "  Web: {image: i}", "differ only in case"),
        ("devices: [a], user: a b", "", "user: .*devices: it is not supported"),
        ("ports: ['70000']", "", "from 1 to 65535"),
        ("networks: {default: {ipv4_address: a}}", "", "`ipv4_address`"),
        ("image: j", "", "already set"),
    ],
)
def test_an_unsupported_compose_setting_gets_an_error_that_names_it(shop, web, rest, problem):
    with pytest.raises(ProjectError, match=problem):
        compose(shop, f"image: i, {web}", rest)


@pytest.mark.parametrize("value", ["x", "''", "[x]", "[[x]]", "[{a: []}]", "{a: [x]}", "!!int 1"])
def test_a_compose_value_of_the_wrong_type_gives_an_error_instead_of_a_crash(shop, value):
    keys = """image entrypoint command build env_file environment ports expose volumes secrets
        depends_on healthcheck restart user working_dir stop_signal stop_grace_period scale cpus
        mem_limit deploy networks extends links profiles configs tmpfs ulimits sysctls extra_hosts
        hostname security_opt cap_add group_add volumes_from x-podling"""
    web = ", ".join(f"{each}: {value}" for each in keys.split())

    with pytest.raises(ProjectError):
        compose(shop, web, f"volumes: {value}\nsecrets: {value}\nnetworks: {value}\nname: {value}")


def test_a_mounted_folder_with_a_symlink_out_of_the_project_is_refused(shop):
    (shop / "conf").mkdir()
    (shop.parent / "key").write_text("hush")
    (shop / "conf/key").symlink_to(shop.parent / "key")

    with pytest.raises(ProjectError, match="leads out of the project"):
        compose(shop, "image: i, volumes: ['./conf:/conf:ro']")


def test_the_project_name_comes_from_the_option_then_the_variable_then_the_compose_file(shop):
    (shop / "compose.yaml").write_text("name: My_Store\nservices: {web: {image: i}}")
    variables = {"COMPOSE_PROJECT_NAME": "staging"}

    assert Folder(shop, variables).name("given") == "given"
    assert Folder(shop, variables).name() == "staging"
    assert Folder(shop, {}).name() == "my-store"


@pytest.mark.parametrize("end", ["\r\n", "\r"])
def test_files_may_have_a_byte_order_mark_and_any_line_ends(shop, end):
    (shop / "Procfile").write_bytes(f"\ufeffweb: a{end}other: b{end}".encode())
    (shop / ".env").write_bytes(f"\ufeffA='é'{end}B=2{end}".encode())

    found = objects(shop)

    assert "Deployment/other" in found and values(found) == {"A": "é", "B": "2"}


@pytest.mark.parametrize(
    ("name", "encoding"),
    [
        (".env", "utf-16"),
        (".env", "utf-16-le"),
        ("Procfile", "utf-16-be"),
        ("Procfile", "cp1252"),
        ("compose.yaml", "utf-16-le"),
        ("compose.yaml", "cp1252"),
    ],
)
def test_a_file_that_is_not_utf_8_gets_an_error_with_its_name_and_line(shop, name, encoding):
    (shop / "Procfile").write_text("web: run")
    (shop / name).write_bytes("web: é".encode(encoding))

    with pytest.raises(ProjectError, match=f"^{name}: line 1 is not UTF-8 text"):
        objects(shop)


def test_a_mistyped_compose_key_gets_a_suggestion_of_the_nearest_valid_key(shop):
    with pytest.raises(ProjectError, match="did you mean `environment`"):
        compose(shop, "image: redis, enviroment: {A: b}")
