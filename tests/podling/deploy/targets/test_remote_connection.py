"""Deploying with `--kubeconfig` and `--context` from a machine without a cluster of its own."""

import asyncio
import contextlib
import http.server
import json
import threading

import pytest
import yaml
from click.testing import CliRunner

from podling.cli.main import main
from podling.cluster.layout import Layout
from podling.deploy.model import ProjectError
from podling.deploy.targets.uploads import Upload
from podling.kube.client import kubeconfig
from podling.node.images.image_store import ImageStore
from podling.node.images.shared_store import SharedStore
from tests.e2e.shell import Shell
from tests.podling.deploy.packing.made_projects import write
from tests.podling.operate.uploads.made_uploads import Laptop

pytestmark = [pytest.mark.e2e, pytest.mark.ci]


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    shell = Shell(tmp_path_factory.mktemp("remote") / "c")
    shell("up", "--in-memory")
    yield shell
    shell("down", "--purge")


@pytest.fixture(scope="module")
def admin(cluster):
    return yaml.safe_load(cluster("kubeconfig"))


@pytest.fixture
def run(tmp_path, monkeypatch, admin):
    """Return a function that runs `podling` in a project folder.

    The folder contains the kubeconfig and the cache directory, as in a GitLab job.
    """
    files = {"Procfile": "worker: sleep 1000", "prod.yaml": yaml.safe_dump(admin)}
    monkeypatch.chdir(write(tmp_path / "shop", files))
    monkeypatch.delenv("VIRTUAL_ENV", raising=False)
    monkeypatch.setenv("PODLING_DIR", str(tmp_path / "none"))
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "shop/.cache"))

    def invoke(line, fails=False):
        result = CliRunner().invoke(main, line, catch_exceptions=False)
        assert bool(result.exit_code) == fails, result.output
        return result.output

    return invoke


def stored(cluster, project):
    images = ImageStore(Layout(cluster.root).image_store).images()
    return [it for it in images if any(f"/{project}@" in name for name in it.names)]


def save(path, admin, *, server=None, user=None, namespace="default"):
    cluster = admin["clusters"][0]["cluster"] | ({"server": server} if server else {})
    document = {
        "current-context": "c",
        "clusters": [{"name": "c", "cluster": cluster}],
        "users": [{"name": "c", "user": user or admin["users"][0]["user"]}],
        "contexts": [
            {"name": "c", "context": {"cluster": "c", "user": "c", "namespace": namespace}}
        ],
    }
    path.write_text(json.dumps(document))
    return path


def test_a_remote_project_can_be_deployed_listed_and_taken_down_without_a_local_cluster(
    run, cluster, admin, tmp_path
):
    output = run("deploy --kubeconfig prod.yaml")
    assert f"changing the cluster at {admin['clusters'][0]['cluster']['server']}" in output
    assert "shop is deployed\n  this cluster simulates its pods" in output
    blobs = {*tmp_path.glob("shop/.cache/podling/uploads/shop/blobs/*/*")}

    (tmp_path / "shop/edit").touch()
    run("deploy --dry-run --kubeconfig prod.yaml")
    found = [
        {it.name for it in (each.layers[0] / "app").iterdir()} for each in stored(cluster, "shop")
    ]
    assert sorted(found, key=len) == [{"Procfile"}, {"Procfile", "edit"}]
    held = SharedStore(Layout(cluster.root).image_store).held()
    waiting = [bool(it.awaited) for name, it in held.items() if "/shop@" in name]
    assert waiting == [False, False], "the code of a dry run does not stay for a week"
    assert not all(each.exists() for each in blobs), "the cache keeps only the last deploy"

    assert "1 of 1 services ready" in run("project list --kubeconfig prod.yaml")
    assert json.loads(run("project status shop -o json --kubeconfig prod.yaml"))["problems"] == []
    assert "nothing is deployed" in run("project status blog --kubeconfig prod.yaml", fails=True)
    assert "shop is down" in run("deploy --down --kubeconfig prod.yaml")
    assert len(stored(cluster, "shop")) == 2
    run("deploy --down --volumes --kubeconfig prod.yaml")
    assert not stored(cluster, "shop")
    assert not (tmp_path / "none").exists()


def test_a_remote_cluster_is_used_only_if_kubeconfig_or_context_is_given_as_an_option(
    run, admin, monkeypatch, tmp_path
):
    monkeypatch.setenv("KUBECONFIG", f"{tmp_path}/missing:prod.yaml")
    assert "or name another with --kubeconfig" in run("deploy", fails=True)
    assert "--context is empty" in run(["deploy", "--context", ""], fails=True)
    assert run(["deploy", "--kubeconfig", ""], fails=True)
    assert "--dir excludes" in run("--dir c deploy --kubeconfig prod.yaml", fails=True)
    assert "--dir excludes" in run("project list --dir c --context c", fails=True)
    assert "has no context 'other'" in run("project list --context other", fails=True)
    assert run(f"project list --context {admin['current-context']}")


@pytest.mark.parametrize("answer", [b'{"gitVersion": "v1.37.0+k3s1"}', b"<html>", b"[]"])
def test_a_cluster_that_is_not_podling_is_only_asked_for_its_version(run, admin, tmp_path, answer):
    asked = []

    class Other(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            asked.append(self.path)
            self.send_response(200)
            self.end_headers()
            self.wfile.write(answer)

    with http.server.HTTPServer(("127.0.0.1", 0), Other) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        file = save(tmp_path / "other", admin, server=f"http://127.0.0.1:{server.server_port}")
        try:
            for command in ("deploy", "deploy --dry-run", "project rollback shop"):
                assert "is not Podling" in run(f"{command} --kubeconfig {file}", fails=True)
        finally:
            server.shutdown()
    assert set(asked) == {"/version"}


def test_an_upload_needs_the_rbac_verb_create_on_the_resource_code_in_the_project_s_namespace(
    run, cluster, admin, tmp_path
):
    def grant(namespace, verbs):
        rule = {"apiGroups": ["podling.io"], "resources": ["code"], "verbs": verbs}
        role = {"apiVersion": "rbac.authorization.k8s.io/v1", "kind": "Role", "rules": [rule]}
        (tmp_path / "role").write_text(json.dumps(role | {"metadata": {"name": "code"}}))
        cluster("kubectl", "-n", namespace, "apply", "-f", str(tmp_path / "role"))

    for line in (
        "create namespace blog",
        "-n blog create serviceaccount ci",
        "-n blog create rolebinding code --role code --serviceaccount blog:ci",
        "create clusterrolebinding ci --clusterrole edit --serviceaccount blog:ci",
    ):
        cluster("kubectl", *line.split())
    token = cluster("kubectl", "-n", "blog", "create", "token", "ci").strip()
    file = save(tmp_path / "ci", admin, user={"token": token}, namespace="blog")
    deploy = f"deploy --dry-run --kubeconfig {file} --name"

    grant("blog", ["get"])
    assert 'cannot create resource "code"' in run(f"{deploy} blog", fails=True)
    grant("blog", ["get", "create"])
    refusal = run(f"{deploy} wiki", fails=True)
    assert "is for the project blog, not wiki" in refusal and 'resource "code"' in refusal
    assert not stored(cluster, "blog") + stored(cluster, "wiki")
    run(f"{deploy} blog")
    assert stored(cluster, "blog")

    save(file, admin, user={"token": token[:-9]})
    assert "may have expired or been revoked" in run(f"{deploy} blog", fails=True)


@contextlib.asynccontextmanager
async def cutting_link(config, after):
    """Yield a transport whose connections are cut once after `after` bytes, and a list of the sizes
    of the chunks that it has sent.
    """
    host, port = config.server.removeprefix("https://").split(":")
    carried, connections = [], []

    async def pipe(reader, writer, counted):
        with contextlib.suppress(OSError), contextlib.closing(writer):
            while piece := await reader.read(1 << 16):
                before = sum(counted)
                counted.append(len(piece))
                if before < after <= before + len(piece):
                    for each in connections:
                        each.transport.abort()
                writer.write(piece)
                await writer.drain()

    async def relay(reader, writer):
        back, onward = await asyncio.open_connection(host, int(port))
        connections.extend((writer, onward))
        await asyncio.gather(pipe(reader, onward, carried), pipe(back, writer, []))

    async with await asyncio.start_server(relay, "127.0.0.1", 0) as server:
        settings = kubeconfig.HttpTransportConfig(server_name=host)
        url = f"https://127.0.0.1:{server.sockets[0].getsockname()[1]}"
        async with contextlib.AsyncExitStack() as stack:
            transport = kubeconfig.transport(config, [url], settings)
            stack.push_async_callback(transport.close)
            yield transport, carried


async def test_an_upload_resumes_where_it_stopped_after_its_connection_is_cut(
    cluster, admin, tmp_path
):
    laptop, said = Laptop(tmp_path, 20_000_000), []
    offer = laptop.offer("cut")
    config = kubeconfig.load(save(tmp_path / "config", admin))
    async with cutting_link(config, 15_000_000) as (transport, carried):
        assert await Upload(transport, laptop.store, "cut", offer, said.append).run() == []
    assert "the upload was interrupted, and continues" in said
    assert 20_000_000 < sum(carried) < 25_000_000
    (image,) = stored(cluster, "cut")
    assert (image.layers[0] / "app/data").read_bytes() == (laptop.project / "data").read_bytes()


async def test_a_damaged_blob_in_the_upload_cache_is_discarded_without_creating_an_image(
    cluster, admin, tmp_path
):
    laptop = Laptop(tmp_path, 7000)
    offer = laptop.offer("damaged")
    largest = max(laptop.store.folder.glob("blobs/*/*"), key=lambda it: it.stat().st_size)
    largest.write_bytes(largest.read_bytes()[::-1])
    transport = kubeconfig.transport(kubeconfig.load(save(tmp_path / "config", admin)))
    try:
        with pytest.raises(ProjectError, match="does not match its digest"):
            await Upload(transport, laptop.store, "damaged", offer, print).run()
        assert not stored(cluster, "damaged")
        await Upload(transport, laptop.store, "damaged", laptop.offer("damaged"), print).run()
    finally:
        await transport.close()
    assert stored(cluster, "damaged")


def test_a_build_is_refused_if_the_kubeconfig_is_in_its_context_and_not_ignored(
    run, tmp_path, monkeypatch
):
    monkeypatch.setenv("PODLING_BUILDER", "none")
    compose = "services: {web: {build: {dockerfile_inline: FROM scratch}}}"
    write(tmp_path / "shop", {"compose.yaml": compose})
    deploy = "deploy --name built --build --kubeconfig prod.yaml"
    assert "prod.yaml could end up in the image" in run(deploy, fails=True)
    write(tmp_path / "shop", {".dockerignore": "prod.*"})
    assert "PODLING_BUILDER must be one of" in run(deploy, fails=True)


def test_podling_kubectl_with_a_kubeconfig_needs_no_local_cluster(admin, tmp_path):
    laptop, file = Shell(tmp_path / "none"), save(tmp_path / "config", admin)
    assert "kube-system" in laptop("kubectl", "get", "namespaces", f"--kubeconfig={file}")
    assert "no cluster in" in laptop("kubectl", "get", "namespaces", fails=True)
