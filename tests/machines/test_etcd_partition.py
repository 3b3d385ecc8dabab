"""Three real etcd members in an ordinary user's private network, whose leader's node is cut off."""

import json
import shutil

import pytest

from tests.machines.lan import ROOTLESS, Lan, skip_without_private_network, until
from tests.waiting import eventually, wait_for

pytestmark = [
    pytest.mark.release,
    pytest.mark.skipif(not all(map(shutil.which, ("etcd", "etcdctl"))), reason="needs etcd"),
]

MEMBERS = ("etcd-0", "etcd-1", "etcd-2")
MANIFEST = """
apiVersion: v1
kind: Service
metadata: {name: etcd}
spec: {clusterIP: None, publishNotReadyAddresses: true, selector: {app: etcd}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: etcd}
spec:
  serviceName: etcd
  replicas: 3
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: etcd}}
  template:
    metadata: {labels: {app: etcd}}
    spec:
      tolerations: [{operator: Exists}]
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: etcd}}}
      volumes: [{name: data, emptyDir: {}}]
      containers:
      - name: etcd
        image: python
        env: [{name: NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}]
        volumeMounts: [{name: data, mountPath: /data}]
        command:
        - etcd
        - --name=$(NAME)
        - --data-dir=/data/etcd
        - --listen-peer-urls=http://0.0.0.0:2380
        - --listen-client-urls=http://0.0.0.0:2379
        - --advertise-client-urls=http://$(NAME).etcd:2379
        - --initial-advertise-peer-urls=http://$(NAME).etcd:2380
        - --initial-cluster=""" + ",".join(f"{name}=http://{name}.etcd:2380" for name in MEMBERS)


@pytest.mark.parametrize("lan", [ROOTLESS], indirect=True)
def test_the_others_elect_a_new_leader_and_the_old_one_refuses_writes(lan: Lan) -> None:
    skip_without_private_network(lan.user)
    machine = lan[1]
    (machine.home / "etcd.yaml").write_text(MANIFEST)
    machine("podling up --network 10.44.0.0/16 --replicas 1 --nodes 3")
    machine("podling kubectl apply -f etcd.yaml")
    until(machine, "podling kubectl get statefulset etcd", "3/3")
    listed = json.loads(machine("podling kubectl get pods -o json"))["items"]
    pods = {each["metadata"]["name"]: each for each in listed}

    def etcdctl(member: str, arguments: str) -> str:
        """The machine's own programs still reach a pod that is cut off."""
        address = pods[member]["status"]["podIP"]
        return f"podling unshare etcdctl --endpoints={address}:2379 {arguments}"

    def leads(member: str) -> bool:
        (answer,) = json.loads(until(machine, etcdctl(member, "endpoint status -w json")))
        return bool(answer["Status"].get("leader") == answer["Status"]["header"]["member_id"])

    def leader(*members: str) -> str:
        return wait_for(lambda: next(filter(leads, members), ""), 60, lambda: "a leader")

    for member in MEMBERS:
        until(machine, etcdctl(member, "put key before"))
    old = leader(*MEMBERS)
    machine(f"podling chaos cut {pods[old]['spec']['nodeName']}")
    new = leader(*(member for member in MEMBERS if member != old))
    until(machine, etcdctl(new, "put key after"))
    assert machine.run(etcdctl(old, "put other refused --command-timeout=2s")).returncode
    eventually(lambda: not leads(old), 60, lambda: f"{old} to step down")
    assert "before" in until(machine, etcdctl(old, "get key --consistency=s"))
    machine("podling chaos heal")
    until(machine, etcdctl(old, "get key"), "after")
