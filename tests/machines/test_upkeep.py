"""Certificates, volumes and backups, where machines share nothing."""

import shutil
import sys
import sysconfig
from pathlib import Path

import pytest

from podling.aiokit.timing.clock import system_wall_clock
from podling.cluster.identity import certificates, credentials
from podling.cluster.machines import roster
from podling.cluster.state import cluster_file
from tests.e2e.pki import Pki
from tests.machines import busybox_image
from tests.machines.lan import HOME, Lan, join_line, until
from tests.machines.removal import wait_until_locked_out
from tests.vm.service import diary_pod
from tests.waiting import eventually

DAY = 24 * 3600


@pytest.mark.release
def test_certificates_rotate_by_themselves(lan: Lan) -> None:
    machines = lan.cluster("node")
    first, now = machines[0].layout, system_wall_clock()
    long_ago = credentials.authority(
        first, cluster_file.load(first.cluster_file), lambda: now - 300 * DAY
    )
    for machine in reversed(machines):
        layout = machine.layout
        machine("podling down")
        identities = credentials.machine_identities(roster.load(first).named(machine.name))
        for name, subject in identities.items():
            long_ago.issue(subject, layout.certificate(name), layout.key(name))

        machine("podling up")

        log = layout.log("machine")
        eventually(
            lambda m=machine, log=log: f"{m.name} runs" in log.read_text(), 120, log.read_text
        )
        for name in identities:
            assert certificates.validity(layout.certificate(name))[1] > now + 360 * DAY
        machine.wait_until_well()


@pytest.mark.release
def test_a_volume_is_on_the_machine_of_its_pod(lan: Lan) -> None:
    first, second = lan.cluster("node")
    size = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Mi"}}}
    container = {
        "name": "c",
        "image": "python",
        "command": ["sh", "-c", "echo kept | tee /data/file"],
    }
    pod = {
        "nodeSelector": {"kubernetes.io/hostname": "node-vm2"},
        "restartPolicy": "Never",
        "containers": [container | {"volumeMounts": [{"name": "v", "mountPath": "/data"}]}],
        "volumes": [{"name": "v", "persistentVolumeClaim": {"claimName": "local"}}],
    }
    first.apply(
        *(
            {"apiVersion": "v1", "kind": kind, "metadata": {"name": name}, "spec": spec}
            for kind, name, spec in (
                ("PersistentVolumeClaim", "local", size),
                ("PersistentVolumeClaim", "shared", size | {"storageClassName": "podling-shared"}),
                ("Pod", "writer", pod),
            )
        )
    )
    first("podling kubectl wait pod/writer --for=jsonpath={.status.phase}=Succeeded --timeout=90s")

    (file,) = second.layout.volumes.rglob("file")
    assert first("podling kubectl logs writer") == file.read_text() == "kept\n"
    assert "share no directory" in first("podling kubectl describe pvc shared")
    first("podling kubectl delete pod/writer pvc/local")
    eventually(lambda: not file.parent.exists(), 60, lambda: "the volume to be removed")


@pytest.mark.release
def test_a_backup_is_restored_on_new_machines(lan: Lan) -> None:
    (old,) = lan.cluster()
    address = "-o jsonpath={.spec.clusterIP}"
    before = old(f"podling kubectl create service clusterip kept --tcp 8080 {address}")
    old("podling backup all --every 6h --keep 28")
    eventually(lambda: bool(roster.load(old.layout).backup_makers), 60, lambda: "the roster")
    old("podling backup saved")
    lan[5](join_line(old("podling token create --nodes-only")) + " && podling down")
    old.power_off()
    shutil.copy(old.home / "saved", lan[2].home)

    restored = lan[2](f"podling up --advertise {lan[2].address} --restore saved")
    lan[3](join_line(restored))

    assert "podling backup /mnt/all --every 6h --keep 28" in restored
    status = lan[3]("podling status")
    assert "the machine that made scheduled backups is gone" in status
    assert "on vm2, the restore has put the backup schedule on hold" in status
    lan[2]("podling after-restore drop")
    lan[3].wait_until_well()
    wait_until_locked_out(lan[5], lan[3])
    assert "vm1" not in lan[3]("podling kubectl get nodes")
    (lan[4].home / "config").write_text(lan[3]("podling kubeconfig"))
    for context in ("replica-vm2", "replica-vm3"):
        assert (
            lan[4](f"kubectl --kubeconfig config --context {context} get svc kept {address}")
            == before
        )


@pytest.mark.release
@pytest.mark.skipif(not shutil.which("busybox"), reason="there is no busybox (apt install busybox)")
def test_a_restore_admits_no_later_machine_and_replaces_no_image(lan: Lan) -> None:
    first, later, image = lan[1], lan[2], busybox_image.IMAGE
    up = f"podling up --advertise {first.address}"
    join = join_line(first(up))
    busybox_image.write_image(first)
    first("podling image load image")
    run = f"podling kubectl run --image {image} --command"
    sleep = "sh -c 'trap exit TERM; sleep 999 & wait'"
    first(f"{run} old -- {sleep} && podling kubectl wait pod/old --for condition=Ready")
    first("podling backup saved --no-volumes")
    first(f"podling image remove {image}; podling kubectl exec old -- kill 1; true")
    until(first, "podling kubectl events --for pod/old", "the real image has run before")
    later(f"{join} --role node && podling down")

    restored = first(f"podling down --purge --keep-volumes && {up} --restore saved")

    wait_until_locked_out(later, first)
    assert "join and bootstrap tokens" in restored
    assert f"these are missing: {image}." in restored
    assert "podling down --purge --keep-volumes" in later.refuses("podling up")
    assert "podling down --purge --keep-volumes" in later("podling status")
    later(f"podling down --purge --keep-volumes && {join_line(restored)} --role node")
    first(f"""{run} new --overrides '{{"spec": {{"nodeName": "node-vm2"}}}}' -- {sleep}""")
    for pod in ("old", "new"):
        until(first, f"podling kubectl events --for pod/{pod}", "the real image has run before")
    first("podling image load image")
    until(first, "podling kubectl exec old -- cat /www/index.html", "hello")


@pytest.mark.release
def test_an_old_majority_learns_of_the_restored_cluster(lan: Lan) -> None:
    first, second, _ = lan.cluster("both", "both")
    first("podling backup saved && podling down --purge")
    first.root("ip link set eth0 down")
    first(f"podling up --advertise {first.address} --restore saved")
    first.root("ip link set eth0 up")

    advice = until(second, "podling status | grep 'two clusters are running'")

    second(advice.rpartition("run: ")[2])
    second.wait_until_well()


@pytest.mark.release
def test_new_keys_end_all_credentials_and_keep_the_objects(lan: Lan) -> None:
    (first,) = lan.cluster()
    token = first("podling kubectl create token default").strip()
    first("podling kubectl create configmap kept && podling kubeconfig >old")
    first("podling backup saved && podling down --purge")

    first(f"podling up --advertise {first.address} --restore saved --new-keys")

    first("podling kubectl get configmap kept")
    thief = f"kubectl --insecure-skip-tls-verify -s https://{first.address}:6443 get --raw /api"
    first(f"{thief} --kubeconfig .podling/kubeconfig")
    assert first.run(f"{thief} --kubeconfig old").returncode
    assert "must be logged in" in first.run(f"{thief} --token {token}").stdout
    published = "podling kubectl get configmap kube-root-ca.crt -o jsonpath={.data.*}"
    authority = first.layout.certificate("ca").read_text()
    eventually(lambda: first(published) == authority, 60, lambda: first(published))


@pytest.mark.release
@pytest.mark.skipif(not shutil.which("etcd"), reason="there is no etcd (apt install etcd-server)")
def test_replicas_share_a_real_etcd_over_mutual_tls(lan: Lan) -> None:
    url, pki = f"https://{lan[9].address}:2379", Pki(lan.folder, "etcd")
    pki.issue("server", lan[9].address), pki.issue("client")
    for number in (1, 3, 9):  # vm2 gets them by joining
        shutil.copytree(pki.authority.parent, lan[number].home, dirs_exist_ok=True)
    tls = "--cert-file server.crt --key-file server.key --trusted-ca-file ca.crt --client-cert-auth"
    lan[9](f"etcd --listen-client-urls {url} --advertise-client-urls {url} {tls} >log 2>&1 &")
    until(lan[9], "cat log", "ready to serve client requests")
    client = "--etcd-certfile client.crt --etcd-keyfile client.key"
    options = f"--etcd-servers {url} --etcd-cafile ca.crt {client}"
    first, second = lan.cluster("replica", options=options)
    for wrong, error in (
        (options, "hold another cluster"),
        (f"--etcd-servers {url} {client}", "CERTIFICATE_VERIFY_FAILED"),
    ):
        assert error in lan[3].run(f"podling up --nodes 0 --replicas 1 {wrong}").stdout
        lan[3]("podling down --purge")
    for wrong, error in (
        (options.replace("client.key", "server.key"), "--etcd-certfile and --etcd-keyfile"),
        (options.replace("ca.crt", "client.key"), "--etcd-cafile"),
        (options.replace(url, f"{url},http://192.0.2.1:2379"), "all be https, or all http"),
    ):
        assert error in lan[3].refuses(f"podling up {wrong}")
        assert not lan[3].layout.cluster_file.exists()
    second.wait_until_well()
    first.power_off()

    second("podling kubectl create configmap kept")

    etcdctl = f"etcdctl --endpoints {url} --cacert ca.crt --cert client.crt --key client.key"
    assert "kept" in lan[9](f"{etcdctl} get /registry/configmaps/default/kept")


@pytest.mark.release
def test_the_survivor_of_a_lost_quorum_begins_again_with_its_data(lan: Lan) -> None:
    survivor, lost = lan.cluster("both")
    lost("podling kubectl create configmap last")
    lost.power_off()
    survivor("mkdir -p .podling/data/volumes/kept")
    refused = survivor.run("podling backup saved").stdout
    assert "waiting for a snapshot" in refused and "Error: there is no quorum" in refused
    assert "waiting for an API server" in survivor.run("timeout 15 podling token list").stdout

    survivor("podling down && podling backup saved && podling down --purge --keep-volumes")
    survivor(f"podling up --advertise {survivor.address} --restore saved")

    survivor("podling kubectl get configmap last")
    assert (survivor.layout.volumes / "kept").exists()


@pytest.mark.release
def test_shared_volumes_are_in_the_folder_that_all_must_mount(lan: Lan) -> None:
    first = lan[1]
    join = join_line(
        first(f"mkdir nfs; podling up --advertise {first.address} --shared-volumes nfs")
    )
    assert "mount it here" in lan[2].refuses(f"mkdir nfs; {join}")
    spec = {
        "storageClassName": "podling-shared",
        "accessModes": ["ReadWriteMany"],
        "resources": {"requests": {"storage": "1Mi"}},
    }
    first.apply(
        {
            "apiVersion": "v1",
            "kind": "PersistentVolumeClaim",
            "metadata": {"name": "c"},
            "spec": spec,
        }
    )
    eventually(lambda: any(first.home.glob("nfs/*/pvc-*")), 60, lambda: "the volume")


@pytest.mark.release
def test_a_machine_whose_address_has_changed_is_told_what_to_do(lan: Lan) -> None:
    machine = lan[1]
    machine(f"podling up --advertise {machine.address} --nodes 0 && podling down")
    machine.root("ip address flush dev eth0; ip address add 192.168.77.9/24 dev eth0")
    refused = machine.run("podling up --advertise 192.168.77.9")
    assert refused.returncode
    assert "--advertise is for a new cluster" in refused.stdout
    assert f"no longer has the address {machine.address}" in refused.stdout
    (problem,) = machine.status()["problems"]
    assert "--restore FILE" in problem
    machine("podling backup saved && podling down --purge --keep-volumes")
    machine(f"podling up --advertise 192.168.77.9 --name {machine.name} --restore saved")


@pytest.mark.ci_root
def test_an_old_export_neither_expels_a_machine_nor_admits_a_removed_one(lan: Lan) -> None:
    (first,) = lan.cluster()
    kubectl = "podling kubectl -n kube-system"
    export = f"{kubectl} get configmaps -o yaml | grep -vE '^    (resourceVersion|uid):'"
    stored = f"{kubectl} get configmap {roster.CONFIG_MAP} -o jsonpath={{.data}}"
    first(f"{export} >alone.yaml")
    lan[2](join_line(first("podling token create --nodes-only")))
    first(f"{export} >both.yaml")

    for mishap in ("apply -f alone.yaml", "delete configmaps --all"):
        first(f"{kubectl} {mishap}")
        until(first, stored, "vm2")
        lan[2].wait_until_well()

    first(f"podling machine remove vm2 && {kubectl} apply -f both.yaml")
    until(first, f"{stored} | grep -v vm2", "vm1")
    assert [each.name for each in roster.load(first.layout).machines] == ["vm1"]


@pytest.mark.release
def test_up_repairs_a_cluster_whose_virtual_environment_was_replaced(lan: Lan) -> None:
    machine = lan[1]
    packages = Path(sysconfig.get_path("purelib"))
    inside = f"old/{packages.relative_to(sys.prefix)}"
    machine(f"python -m venv --without-pip old && rmdir {inside} && ln -s {packages} {inside}")
    machine("old/bin/python -m podling up --replicas 1 --nodes 1")
    volume = {"hostPath": {"path": f"{HOME}/diaries", "type": "DirectoryOrCreate"}}
    machine.apply(diary_pod("before", volume))
    until(machine, "cat diaries/before", "started")
    machine.wait_until_well()

    assert "replaced Python environment" in machine("rm -r old && podling status")
    assert "its pods keep running" in machine("podling up")

    machine.wait_until_well()
    machine.apply(diary_pod("after", volume))
    until(machine, "cat diaries/after", "started")
    until(machine, "podling kubectl exec before -- true")
    assert machine("cat diaries/before").split() == ["started"]


@pytest.mark.ci_root
def test_the_names_of_the_api_can_be_changed(lan: Lan) -> None:
    (machine,) = lan.cluster(options="--tls-san old.test --cluster-domain home.test")
    ask = "podling kubectl get nodes --tls-server-name"
    machine(f"{ask} old.test && podling up --tls-san new.test && podling up")
    until(machine, f"{ask} new.test && {ask} kubernetes.default.svc.home.test")
    assert "not old.test" in machine.run(f"{ask} old.test").stdout
    machine.wait_until_well()
