"""Starts a cluster with one node, real or Podling's, and calls a function beside it.

The function runs in a `machine`, where `kubectl` reaches the cluster and the node has the `image`.
"""

import json
import os
import pkgutil
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from tests.twin.nodes import image, machine
from tests.twin.nodes.machine import WORK, shell

REAL = "real"
STRICT = "--strict"
DEFAULT = "default"
"""`podling up` without flags, by a user who has neither subordinate IDs nor cgroups."""
USER = 54321
ROOT = Path(__file__).parents[3]
PROGRAMS = os.path.abspath(os.environ.get("KUBERNETES_PROGRAMS", ""))
PATH = f"{PROGRAMS}:{os.environ['PATH']}:/usr/sbin:/sbin"
CNI_PLUGINS = "/usr/lib/cni"
START_SECONDS = 240

NODE = "10.200.0.1"
PODS = "10.244.0.0/22"
SERVICES = "10.96.0.0/16"
API = "10.96.0.1"
DNS = "10.96.0.10"
SYSCTLS = {
    "vm/overcommit_memory": 1,
    "vm/panic_on_oom": 0,
    "kernel/panic": 10,
    "kernel/panic_on_oops": 1,
    "kernel/keys/root_maxkeys": 1000000,
    "kernel/keys/root_maxbytes": 25000000,
}
"""The kubelet insists on these. They have no namespace, so it is shown ordinary files."""

CONTAINERD = f"""
version = 2
disabled_plugins = ["io.containerd.internal.v1.opt"]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "{image.NAME}:pause"
restrict_oom_score_adj = true
disable_apparmor = true
enable_unprivileged_ports = true  # These two are the defaults since containerd 2.0.
enable_unprivileged_icmp = true
cni = {{bin_dir = "{CNI_PLUGINS}", conf_dir = "{WORK}/cni"}}
"""
ADDRESSES = {"type": "host-local", "subnet": PODS, "routes": [{"dst": "0.0.0.0/0"}]}
NETWORK = {
    "cniVersion": "0.4.0",
    "name": "pods",
    "plugins": [
        {"type": "ptp", "ipam": ADDRESSES},
        {"type": "portmap", "capabilities": {"portMappings": True}},
    ],
}
KUBELET = f"""
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
protectKernelDefaults: true
failSwapOn: false
authentication: {{x509: {{clientCAFile: {WORK}/crt}}}}
clusterDNS: [{DNS}]
clusterDomain: cluster.local
evictionHard: {{memory.available: 100Mi}}
imageGCHighThresholdPercent: 100
oomScoreAdj: 0
volumePluginDir: {WORK}/plugins
"""
COREDNS = f""".:53 {{
    bind {DNS}
    forward . {machine.RESOLVER}
    kubernetes cluster.local in-addr.arpa {{
        kubeconfig {WORK}/kubeconfig twin
        pods insecure
        fallthrough in-addr.arpa
        ttl 30
    }}
}}
"""


def missing_programs():
    names = ["kubelet", "coredns", "containerd", "runc", "iptables", "openssl", "busybox"]
    names += [f"{CNI_PLUGINS}/ptp", image.PYTHON]
    return [name for name in names if not shutil.which(name, path=PATH)]


def call(side, function, *arguments):
    """Call a module's function beside a new cluster. Its arguments and result travel as JSON.

    `side` is REAL, DEFAULT, or flags of root's `podling up`, such as STRICT.
    """
    name = f"{sys.modules[function.__module__].__spec__.name}:{function.__name__}"
    with tempfile.TemporaryDirectory(prefix="twin-node-") as work:
        os.chmod(work, 0o755)
        machine.run([sys.executable, "-m", __name__, work, side, name, json.dumps(arguments)], ROOT)
        return json.loads(Path(work, "result.json").read_text())


def _call_inside(work, side, name, arguments):
    function = pkgutil.resolve_name(name)
    os.environ.update(PATH=PATH, KUBECONFIG=f"{WORK}/kubeconfig", HOME=str(WORK))
    machine.prepare(work)
    shell(
        "openssl req -x509 -newkey rsa:2048 -nodes -keyout key -out crt "
        "-subj /O=system:masters/CN=admin "
        f"-addext subjectAltName=IP:{NODE},IP:{API},DNS:kubernetes.default.svc"
    )
    image.write(WORK / "image.tar", shell("cat crt key"))
    if side == REAL:
        _prepare_for_kubernetes()
        _start_kubernetes()
    elif side == DEFAULT:
        _start_podling("", USER)
    else:
        _start_podling(side)
    (WORK / "result.json").write_text(json.dumps(function(*json.loads(arguments))))


def _start_podling(flags, user=0):
    become = f"setpriv --reuid={user} --regid={user} --clear-groups" if user else ""
    podling = f"{become} {sys.executable} -m podling"
    shell(f"""
        mount --make-rshared /
        unset KUBECONFIG
        export HOME={WORK}/home PODLING_DIR={WORK}/home/cluster
        install -d -o {user} -g {user} home
        cd home
        {podling} up --replicas 1 --nodes 1 {flags} >../up.log
        {podling} image load ../image.tar
        {podling} kubeconfig >../kubeconfig
    """)


def _prepare_for_kubernetes():
    shell(f"""
        for each in /proc/sys/vm /proc/sys/kernel /proc/sys/fs /sys/module; do
            mount --bind -o ro $each $each
        done
        for each in /var/lib /var/log; do mkdir -p .$each; mount --bind .$each $each; done
        grep -v ^kubelet: /etc/passwd >passwd  # The kubelet would take that user's ID ranges.
        mount --bind passwd /etc/passwd
        ip link add eth0 type veth peer eth1
        ip address add {NODE}/24 dev eth0
        ip link set eth0 up
        ip link set eth1 up
        ip route add {SERVICES} dev eth0
        mkdir cni
        kubectl config set-cluster twin --server https://{NODE}:6443
        kubectl config set-cluster twin --certificate-authority crt --embed-certs
        kubectl config set-credentials twin --client-certificate crt --client-key key --embed-certs
        kubectl config set-context twin --cluster twin --user twin
        kubectl config use-context twin
    """)
    for name, value in SYSCTLS.items():
        shell(f"file=$(mktemp -p /run); echo {value} >$file; mount --bind $file /proc/sys/{name}")
    shell("mount --make-rshared /")
    Path("containerd.toml").write_text(CONTAINERD)
    Path("cni/pods.conflist").write_text(json.dumps(NETWORK))
    Path("kubelet.yaml").write_text(KUBELET)
    Path("Corefile").write_text(COREDNS)


def _start_kubernetes():
    _spawn("containerd --config containerd.toml")
    _spawn("etcd --data-dir /run/etcd")
    _spawn(f"""
        kube-apiserver --etcd-servers http://127.0.0.1:2379 --advertise-address {NODE}
        --service-cluster-ip-range {SERVICES} --authorization-mode RBAC --allow-privileged
        --tls-cert-file crt --tls-private-key-file key --client-ca-file crt
        --service-account-issuer https://kubernetes.default.svc.cluster.local
        --service-account-key-file key --service-account-signing-key-file key
        --kubelet-client-certificate crt --kubelet-client-key key
        --kubelet-preferred-address-types InternalIP
    """)
    shell("ctr -n k8s.io images import image.tar", START_SECONDS)
    shell("kubectl get --raw /readyz", START_SECONDS)
    flags = "--kubeconfig kubeconfig --leader-elect=false --secure-port 0 --kube-api-qps 200"
    _spawn(f"kube-controller-manager {flags} --root-ca-file crt --flex-volume-plugin-dir plugins")
    _spawn(f"kube-scheduler {flags}")
    _spawn(f"kubelet --config kubelet.yaml --kubeconfig kubeconfig --node-ip {NODE}")
    shell("kubectl wait node node-1 --for condition=Ready", START_SECONDS)
    shell(f"ip address add {DNS}/32 dev lo")
    _spawn(f"""
        kube-proxy --kubeconfig kubeconfig --cluster-cidr {PODS}
        --conntrack-max-per-core 0 --oom-score-adj 0
    """)
    _spawn("coredns")
    shell(f"iptables -t nat -S KUBE-SERVICES | grep {API}/", START_SECONDS)


def _spawn(command):
    words = command.split()
    with open(f"{words[0]}.log", "w") as log:
        subprocess.Popen(words, stdout=log, stderr=log)


if __name__ == "__main__":
    _call_inside(*sys.argv[1:])
