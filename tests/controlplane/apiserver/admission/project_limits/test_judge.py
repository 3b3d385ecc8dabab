"""What the API server refuses a project's user, and nobody else."""

import orjson
import pytest

from podling.deploy import manifests, model, own_objects
from podling.deploy.one_off import job as one_off
from podling.deploy.own_objects import kind_of
from podling.kube import kinds
from podling.kube.objects import meta, volumes
from podling.kube.objects.errors import AlreadyExists, ApiError, Invalid
from podling.kube.objects.project_users import CONFINED, LIMITED, WRITTEN_BY
from podling.kube.objects.service_annotations import HOST_PORTS
from podling.node.images import packed_names
from tests.controlplane.apiserver.admission.project_limits import made
from tests.controlplane.apiserver.admission.project_limits.made import (
    claim,
    deployment,
    ingress,
    service,
    template_of,
)
from tests.podling.deploy.reading.folders import Read
from tests.podling.deploy.users.granted import granted

DIGEST = f"sha256:{'a' * 64}"
OWN, OTHERS = packed_names.name("shop", DIGEST), packed_names.name("blog", DIGEST)
TERM = {"topologyKey": "zone", "labelSelector": {}}
REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"
PREFERRED = "preferredDuringSchedulingIgnoredDuringExecution"


def volume(**source):
    return {"volumes": [{"name": "v", **source}]}


def mounted(path, **how):
    mounts = [{"name": "v", "mountPath": path, **how}]
    return volume(emptyDir={}) | {"container": {"volumeMounts": mounts}}


def secured(**context):
    return {"container": {"securityContext": context}}


def image(name):
    return {"container": {"image": name}}


def apart(when, term):
    return {"affinity": {"podAntiAffinity": {when: [term]}}}


PODS = [
    (volume(hostPath={"path": "/"}), "hostPath volumes"),
    (volume(csi={"driver": "a.b"}), "of the kind csi"),
    (volume(nfs={"server": "a", "path": "/"}), "of the kind nfs"),
    (volume(ephemeral={"volumeClaimTemplate": {"spec": claim()["spec"]}}), "kind ephemeral"),
    (volume(projected={"sources": [{"serviceAccountToken": {"path": "t"}}]}), "kind projected"),
    (volume(image={"reference": OTHERS}), "not the code of shop"),
    (volume(image={"reference": DIGEST}), "by its ID"),
    (mounted("//etc/../dev"), "mount a volume at"),
    (mounted("/dev/null"), "mount a volume at"),
    (mounted("/a", subPath="b"), "mount a subPath"),
    (mounted("/a", subPathExpr="b") | volume(persistentVolumeClaim={"claimName": "a"}), "subPath"),
    (mounted("/sys/fs"), "mount a volume at"),
    (mounted("/a", mountPropagation="HostToContainer"), "mount propagation"),
    *(({each: True}, "host namespaces") for each in ("hostNetwork", "hostPID", "hostIPC")),
    ({"container": {"ports": [{"containerPort": 1, "hostPort": 1}]}}, "hostPort"),
    ({"container": {"livenessProbe": {"tcpSocket": {"host": "a", "port": 1}}}}, "probe"),
    ({"container": {"resources": {"limits": {"a.b/gpu": "1"}}}}, "the resource a.b/gpu"),
    ({"container": {"resources": {"requests": {"kubernetes.io/a": "1"}}}}, "the resource"),
    (secured(privileged=True), "privileged"),
    (secured(capabilities={"add": ["SYS_ADMIN"]}), "SYS_ADMIN"),
    (image(OTHERS), "not the code of shop"),
    (image(packed_names.of_built("blog", DIGEST)), "not the code of shop"),
    (image(packed_names.name("shop/../blog", DIGEST)), "not the code of shop"),
    (image(OTHERS.replace("packed.podling", "Packed.Podling")), "not the code of shop"),
    (image(OTHERS.replace("@", ":shop@")), "not the code of shop"),
    (image(DIGEST), "by its ID"),
    (image("a" * 64), "by its ID"),
    ({"initContainers": [{"name": "i", "image": OTHERS}]}, "initContainers[0].image"),
    ({"automountServiceAccountToken": None}, "a token for the API"),
    ({"automountServiceAccountToken": True}, "a token for the API"),
    ({"serviceAccountName": "operator"}, "spec.serviceAccountName"),
    ({"serviceAccount": "operator"}, "spec.serviceAccount"),
    ({"priorityClassName": "system-node-critical"}, "spec.priorityClassName"),
    ({"runtimeClassName": "process"}, "spec.runtimeClassName"),
    ({"nodeName": "a"}, "spec.nodeName"),
    ({"hostUsers": False}, "spec.hostUsers"),
    ({"tolerations": [{"operator": "Exists"}]}, "spec.tolerations"),
    (apart(REQUIRED, TERM | {"namespaces": ["blog"]}), "other namespaces"),
    (
        apart(PREFERRED, {"weight": 1, "podAffinityTerm": TERM | {"namespaceSelector": {}}}),
        "other namespaces",
    ),
    ({"metadata": {"annotations": {"podling.io/direct-calls": "none"}}}, "direct-calls=none"),
    ({"metadata": {"labels": {"app": "web", "podling.io/drill": "a"}}}, "label podling.io/drill"),
]
OTHER_KINDS = [
    (made.job(hostPID=True), "spec.template.spec: Forbidden"),
    (made.cron_job(hostPID=True), "spec.jobTemplate.spec.template.spec: Forbidden"),
    (service(type="NodePort"), "the type NodePort"),
    (service(type="LoadBalancer"), "the type LoadBalancer"),
    (service(type="ExternalName", externalName="db.blog.svc"), "lead a Service to db.blog.svc"),
    (service(externalIPs=["192.0.2.1"]), "the external IP 192.0.2.1"),
    (service(clusterIP="127.0.0.53"), "choose the address"),
    (service({HOST_PORTS: "0.0.0.0:8080:80/TCP"}), "open the port 0.0.0.0:8080/TCP"),
    (service({HOST_PORTS: "127.0.0.53:8080:80/TCP"}), "open the port 127.0.0.53:8080/TCP"),
    (service({"mesh.podling.io/timeout": "1s"}), "the annotation mesh.podling.io/timeout"),
    (ingress(""), "others' hosts"),
    (ingress("*.example.org"), "others' hosts"),
    (ingress("wiki.localhost"), "neither shop.localhost"),
    (ingress("blog.example.org"), "another namespace has it"),
    (ingress("secure.example.org"), "another namespace has it"),
    (ingress(tls=[{"hosts": ["blog.example.org"], "secretName": "a"}]), "spec.tls"),
    (ingress(rules=None, defaultBackend=made.BACKEND), "a default backend"),
    (ingress(rules=None, defaultBackend=made.BACKEND, tls=[{"secretName": "a"}]), "spec.tls"),
    (ingress(notes={"nginx.ingress.kubernetes.io/canary": "true"}), "canary=true"),
    (claim(volumeName="of-blog"), "spec.volumeName"),
    (claim(selector={"matchLabels": {"a": "b"}}), "spec.selector"),
    (claim(dataSource={"kind": "PersistentVolumeClaim", "name": "a"}), "spec.dataSource"),
    (claim(storageClassName=""), "the default StorageClass"),
    (claim(storageClassName="manual"), "the default StorageClass"),
    (claim({"podling.io/copy-interval": "10ms"}), "a duration of 1s or more"),
    (claim({"podling.io/copy-interval": "often"}), "copy-interval=often"),
    (claim({"podling.io/max-pause": "11s"}), "a duration from 0 to 10s"),
    (claim({"podling.io/placement": "{}"}), "placement"),
    (claim({volumes.CLASS_ANNOTATION: "manual"}), volumes.CLASS_ANNOTATION),
    (
        own_objects.own(kinds.SECRET, "shop", "web", type="kubernetes.io/service-account-token")
        | {"metadata": {"name": "web", "annotations": {"kubernetes.io/service-account.name": "a"}}},
        "a Secret of the type",
    ),
]
COMPOSE = """
services:
  web:
    build: .
    ports: ["8080:80"]
    env_file: .env
    user: www
    ulimits: {nofile: 100}
    cap_add: [CHOWN]
    cap_drop: [ALL]
    sysctls: {net.ipv4.tcp_syncookies: 0}
    extra_hosts: ["a:192.0.2.1"]
    group_add: [7]
    hostname: front
    shm_size: 64m
    stop_signal: SIGINT
    mem_limit: 1g
    volumes: ["shared:/shared", "files:/files", "./a.conf:/etc/a.conf:ro", ".:/code"]
  db:
    image: postgres:17
    ports: ["127.0.0.1:5432:5432"]
    volumes: ["db:/var/lib/postgresql/data", "./data:/seeded"]
  worker: {image: busybox, scale: 1, volumes: ["shared:/shared", "files:/files:ro"]}
  nightly: {image: busybox, x-podling: {schedule: "0 3 * * *"}}
volumes:
  db: {x-podling: {copy_interval: 1s, max_pause: 10s}}
  shared: {x-podling: {copy_interval: off, max_pause: 0}}
  files:
"""


@pytest.fixture
async def it():
    async with granted() as found:
        notes = dict.fromkeys(volumes.DEFAULT_MARKS[:1], "true")
        default = {"metadata": {"name": "local", "annotations": notes}, "provisioner": "a.b/c"}
        await found.admin.create(kinds.STORAGE_CLASS, default)
        await found.admin.create(kinds.NAMESPACE, {"metadata": {"name": "blog"}})
        await found.server.core.access.catch_up()
        yield found


async def tried(client, obj):
    """Return the error of a dry run, or ""."""
    try:
        path = kind_of(obj).path("shop")
        await client.raw("POST", path, query={"dryRun": "All"}, body=orjson.dumps(obj))
    except Invalid as error:
        return error.message
    return ""


async def test_settings_that_reach_outside_the_project_are_refused_only_for_a_project_user(it):
    tls = [{"hosts": ["secure.example.org"], "secretName": "a"}]
    await it.admin.create(kinds.INGRESS, ingress("blog.example.org", namespace="blog", tls=tls))
    for obj, cause in [*((deployment(**each), cause) for each, cause in PODS), *OTHER_KINDS]:
        error = await tried(it.ci, obj)
        assert cause in error and "a project's user may not" in error, (obj, error)
        assert await tried(it.admin, obj) == ""


async def test_a_project_user_may_create_all_objects_of_an_ordinary_compose_file_or_procfile(
    it, tmp_path
):
    compose = {"compose.yaml": COMPOSE, "Dockerfile": "FROM python\nCOPY . /code\nCMD serve"}
    procfile = {"Procfile": "web: serve\nrelease: migrate"}
    for name, files in (("a", compose | {"a.conf": "", "data/a.sqlite": ""}), ("b", procfile)):
        project = Read(tmp_path / name, files | {".env": "A=1"}).project
        images = dict.fromkeys(model.directories(project.services), OWN)
        images |= {model.seed_key(c): OWN for s in project.services for c in s.claims if c.seed}
        secrets = own_objects.Secrets("shop", b"")
        objects = manifests.objects(project, images, secrets)
        web = next(each for each in objects if each["kind"] == "Deployment")
        run = one_off.manifest(web, ["sh"], 1, is_terminal=False)
        for obj in (*map(manifests.as_applied, objects), *secrets.made.values(), run):
            assert await tried(it.ci, obj) == ""
    for allowed in (image(packed_names.of_built("shop", DIGEST)), apart(REQUIRED, TERM)):
        assert await tried(it.ci, deployment(**allowed)) == ""


async def test_a_project_user_cannot_remove_or_weaken_the_confined_annotation(it):
    unmarked = {"metadata": {"annotations": {CONFINED: "where-possible"}}}
    for make in (deployment, made.job, made.cron_job):
        stored = await it.ci.create(kind_of(make()), make(**unmarked))
        assert meta.annotations(template_of(stored)) == {CONFINED: "always", LIMITED: "true"}
    removal = {"spec": {"template": {"metadata": {"annotations": None}}}}
    stored = await it.ci.patch(kinds.DEPLOYMENT, "web", removal, "shop")
    assert meta.annotations(template_of(stored)) == {CONFINED: "always", LIMITED: "true"}
    await it.ci.patch(kinds.JOB, "web", {"spec": {"activeDeadlineSeconds": 9}}, "shop")


async def test_a_config_map_is_annotated_with_the_project_user_who_wrote_its_data(it):
    async def patched(name, **fields):
        return meta.annotations(await it.ci.patch(kinds.CONFIG_MAP, name, fields, "shop"))

    signed = {WRITTEN_BY: "system:serviceaccount:podling-users:shop.ci"}
    for client, name in ((it.ci, "own"), (it.admin, "given"), (it.admin, "binary")):
        await client.create(kinds.CONFIG_MAP, {"metadata": {"name": name}}, "shop")
    assert await patched("own", metadata={"annotations": None}) == signed
    assert await patched("own", metadata={"annotations": {WRITTEN_BY: "admin"}}) == signed
    assert await patched("given", metadata={"annotations": {WRITTEN_BY: "a", "b": ""}}) == {"b": ""}
    assert await patched("given", data={"a": ""}) == signed | {"b": ""}
    assert await patched("binary", binaryData={"a": ""}) == signed


async def test_an_administrator_s_template_can_be_kept_and_restored_but_not_changed(it):
    noted = {"metadata": {"annotations": {"prometheus.io/scrape": "true"}}}
    own = deployment(hostPID=True, **noted)
    stored = await it.admin.create(kinds.DEPLOYMENT, own)
    scaled = await it.ci.patch(kinds.DEPLOYMENT, "web", {"spec": {"replicas": 2}}, "shop")
    assert template_of(scaled) == template_of(stored)
    assert await tried(it.ci, deployment(hostPID=True, **noted, **image("mine")))

    await it.ci.update(kinds.DEPLOYMENT, deployment(**noted))
    revision = made.made(kinds.REPLICA_SET, deployment(hostPID=True, **noted)["spec"])
    template_of(revision)["metadata"]["labels"]["pod-template-hash"] = "1"
    await it.admin.create(kinds.REPLICA_SET, revision)
    await it.server.core.access.catch_up()
    with pytest.raises(Invalid, match="hostPID"):
        await it.ci.update(kinds.DEPLOYMENT, own)
    owner = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web", "controller": True}
    owned = {"metadata": {"ownerReferences": [owner | {"uid": meta.uid(stored)}]}}
    await it.admin.patch(kinds.REPLICA_SET, "web", owned, "shop")
    await it.server.core.access.catch_up()
    template_of(stored)["metadata"]["annotations"][LIMITED] = "true"
    assert template_of(await it.ci.update(kinds.DEPLOYMENT, own)) == template_of(stored)


async def test_a_project_user_cannot_copy_a_privileged_template_from_another_workload(it):
    privileged = deployment(hostPID=True)
    privileged["metadata"]["name"] = "monitor"
    stored = await it.admin.create(kinds.DEPLOYMENT, privileged)
    owners = [meta.controller_reference(stored)]
    revision = made.made(kinds.REPLICA_SET, privileged["spec"], ownerReferences=owners)
    template_of(revision)["metadata"]["labels"]["pod-template-hash"] = "1"
    await it.admin.create(kinds.REPLICA_SET, revision)
    await it.ci.create(kinds.DEPLOYMENT, deployment())
    await it.server.core.access.catch_up()

    with pytest.raises(Invalid, match="hostPID"):
        await it.ci.update(kinds.DEPLOYMENT, deployment(hostPID=True))


async def test_a_project_user_can_keep_but_not_extend_the_ports_and_hosts_an_admin_has_opened(it):
    await it.admin.create(kinds.SERVICE, service(type="NodePort", externalIPs=["192.0.2.1"]))
    await it.admin.create(kinds.INGRESS, ingress("*.example.org", ingressClassName="a"))
    await it.admin.create(kind_of(claim()), claim(volumeName="given"))
    for kind in (kinds.SERVICE, kinds.INGRESS, kind_of(claim())):
        await it.ci.patch(kind, "web", {"metadata": {"labels": {"a": "b"}}}, "shop")
    with pytest.raises(AlreadyExists):  # A deploy's dry run is judged like its update.
        await tried(it.ci, ingress("*.example.org", ingressClassName="a"))
    for kind, spec, cause in [
        (kinds.SERVICE, {"ports": [{"port": 22}]}, "22/TCP at the external IP"),
        (kinds.SERVICE, {"ports": [{"port": 80, "nodePort": 30022}]}, "the node port 30022"),
        (kinds.INGRESS, {"ingressClassName": "b"}, "in the class b"),
    ]:
        with pytest.raises(Invalid, match=cause):
            await it.ci.patch(kind, "web", {"spec": spec}, "shop")


async def test_a_project_user_may_use_one_host_in_several_ingresses_of_the_project(it):
    await it.ci.create(kinds.INGRESS, ingress("example.org"))
    assert await tried(it.ci, ingress("example.org") | {"metadata": {"name": "api"}}) == ""


async def test_a_project_user_s_claim_is_refused_if_there_is_no_default_storage_class(it):
    await it.admin.delete(kinds.STORAGE_CLASS, "local")
    await it.server.core.access.catch_up()
    assert "the default StorageClass" in await tried(it.ci, claim(storageClassName=""))


async def test_a_port_on_localhost_is_dropped_with_a_warning_unless_it_is_free(it):
    def published(*numbers, to=80):
        return {HOST_PORTS: ",".join(f"127.0.0.1:{each}:{to}/TCP" for each in numbers)}

    async def patched(notes, **spec):
        body = orjson.dumps({"metadata": {"annotations": notes}, "spec": spec})
        path, form = kinds.SERVICE.path("shop", "web"), "application/merge-patch+json"
        answer = await it.ci.raw("PATCH", path, body=body, content_type=form)
        return meta.annotations(orjson.loads(answer.body)), answer.headers.get("warning", "")

    await it.admin.create(kinds.SERVICE, service(published(80, 9000)))
    await it.admin.create(kinds.SERVICE, service(published(8080, 9000), namespace="blog"))
    kept, warnings = await patched(published(80, 1023, 1024, 8080, 9000))
    assert kept == published(80, 1024, 9000)
    assert "localhost:1023, because a project's user gets no port below 1024" in warnings
    assert "localhost:8080, because another namespace has that port" in warnings

    assert await patched(published(8080, to=81)) == (published(8080, to=81), "")
    assert (await patched({}, ports=[{"port": 81}]))[0] == published()


async def test_a_project_user_can_exec_only_into_confined_pods_without_extra_privileges(it):
    async def error(client, name, part):
        with pytest.raises(ApiError) as raised:  # No node runs these pods.
            query = {"command": "sh", "stdout": "true"}
            await client.raw("GET", kinds.POD.path("shop", name, part), query=query)
        return raised.value.message

    marked = {"metadata": {"annotations": {CONFINED: "always"}}}
    pods = {"own": marked, "plain": {}, "edited": marked | {"hostNetwork": True}}
    for name, settings in pods.items():
        pod = made.template(**settings)
        pod["metadata"]["name"] = name
        await it.admin.create(kinds.POD, pod, "shop")
    for name, part, cause in [
        ("own", "exec", ""),
        ("plain", "exec", "that an administrator has deployed"),
        ("own", "portforward", ""),
        ("plain", "portforward", "podling project restart"),
        ("plain", "attach", "that an administrator has deployed"),
        ("edited", "exec", "hostNetwork=true"),
        ("plain:80", "proxy", ""),
        ("edited:80", "proxy", "in the machine's network"),
        ("http:edited:80", "proxy", "in the machine's network"),
        ("absent", "exec", "not found"),
    ]:
        refusal, usual = await error(it.ci, name, part), await error(it.admin, name, part)
        assert cause in refusal and (refusal == usual) == (not cause), refusal
