"""A project's kubeconfig on a real cluster of an ordinary user, used from another machine."""

import shlex

import pytest

from tests.machines.lan import HOME, ROOTLESS, until

pytestmark = [pytest.mark.release, pytest.mark.timeout(600)]

COMPOSE = """
services:
  web:
    build: .
    ports: ["8080:8000"]
    volumes: ["data:/data"]
volumes: {data: }
"""
DOCKERFILE = f"""FROM python
COPY . /app
ENV NOTES={HOME}/private
CMD ["python", "-u", "-m", "http.server"]
"""
MAPPED = """
apiVersion: batch/v1
kind: Job
metadata: {name: mapped}
spec:
  template:
    spec:
      containers: [{name: a, image: notes}]
      automountServiceAccountToken: false
      restartPolicy: Never
"""
AS_CI = "kubectl --kubeconfig ci"


def write(machine, path, text):
    machine(f"printf %s {shlex.quote(text)} >{path}")


@pytest.mark.parametrize("lan", [ROOTLESS], indirect=True)
def test_it_runs_its_project_and_nothing_else_until_it_is_revoked(lan):
    vm1, vm2, _ = machines = lan.cluster("both", "both")
    laptop = lan[4]
    for each in machines:
        each("mkdir private; echo diary >private/notes")
        each(f"podling image map notes -- cat {HOME}/private/notes")
    assert "ci can deploy shop until" in vm1("podling kubeconfig --project shop --user ci >ci")
    write(laptop, "ci", vm1("cat ci"))

    vm1("mkdir shop")
    write(vm1, "shop/compose.yaml", COMPOSE)
    write(vm1, "shop/Dockerfile", DOCKERFILE)
    manifests = vm1("podling deploy shop --dry-run 2>/dev/null")
    write(laptop, "shop.yaml", manifests.partition("---\n")[2])
    laptop(f"{AS_CI} apply -f shop.yaml && {AS_CI} rollout status deploy/web --timeout 120s")
    until(vm2, "curl -sf localhost:8080", "Directory listing")
    until(laptop, f"{AS_CI} logs deploy/web", "GET /")
    inside = f"{AS_CI} exec deploy/web -- sh -c 'touch /data/a && echo ran; cat $NOTES/notes'"
    assert laptop.run(inside).stdout.startswith(f"ran\ncat: {HOME}/private/notes: No such file")

    write(laptop, "mapped.yaml", MAPPED)
    laptop(f"{AS_CI} apply -f mapped.yaml")
    until(laptop, f"{AS_CI} get pods -o json", "mapped on this node")
    opened = laptop.run(f"{AS_CI} create service nodeport more --tcp 80").stdout
    assert "a project's user may not open the port 80/TCP" in opened
    assert "Forbidden" in laptop.run(f"{AS_CI} get secrets -n kube-system").stdout

    vm1.power_off()
    listing = f"{AS_CI} --context shop-replica-vm2 get deploy"
    until(laptop, listing, "web")
    assert until(vm2, "podling kubeconfig --list").split()[3:5] == ["shop", "ci"]
    until(vm2, "podling kubeconfig --project shop --user ci --revoke")
    until(laptop, f"! {listing}", "You must be logged in")
