"""The client libraries of Java, JavaScript and Rust work with the kubeconfigs that Podling writes.

Each program in `clients` lists the pods, watches its own change of the first, and executes its
arguments in that pod with a line of input. It prints one line for each of the three.
"""

import os
import subprocess
from pathlib import Path

import pytest

from podling.cluster.images import ImageTable
from tests.e2e.shell import PODLING

pytestmark = [pytest.mark.e2e, pytest.mark.foreign("clients"), pytest.mark.timeout(600)]

BUILT = Path(__file__).parents[2] / ".venv/clients"


def program(library):
    folder = BUILT / library
    if library == "rust":
        return [folder / "target/debug/client"]
    if library == "javascript":
        return ["node", folder / "client.mjs"]
    return ["java", "-cp", (folder / "classpath").read_text(), folder / "Client.java"]


def run(kubeconfig, *command):
    environment = os.environ | {"KUBECONFIG": str(kubeconfig)}
    done = subprocess.run(
        command, env=environment, capture_output=True, text=True, timeout=120, check=False
    )
    assert done.returncode == 0, f"{kubeconfig}\n{done.stdout}{done.stderr}"
    return done.stdout


def kubeconfigs(cluster, folder):
    """Yield one of each form: with embedded keys, with several contexts, with files, and with a
    token.
    """
    command = PODLING, "--dir", cluster.launcher.layout.root, "kubeconfig"
    yield cluster.kubeconfig
    (folder / "printed").write_text(run(cluster.kubeconfig, *command))
    yield folder / "printed"
    run(folder / "merged", *command, "--merge")
    yield folder / "merged"
    rights = "--clusterrole=edit", "--serviceaccount=default:default"
    cluster.kubectl("create", "rolebinding", "client", *rights)
    yield cluster.kubeconfig_for("default")


@pytest.mark.podling(fresh=True, replicas=1, nodes=1)
@pytest.mark.parametrize("library", ["fabric8", "java", "javascript", "rust"])
def test_it_lists_watches_and_executes(podling_cluster, library, tmp_path):
    ImageTable(podling_cluster.launcher.layout).add("example.invalid/idle", ("sleep", "600"))
    podling_cluster.kubectl("run", "idle", "--image=example.invalid/idle")
    podling_cluster.kubectl("wait", "--for=condition=Ready", "pod/idle", "--timeout=90s")
    podling_cluster.wait_until_quiet()

    for kubeconfig in kubeconfigs(podling_cluster, tmp_path):
        printed = run(kubeconfig, *program(library), "sh", "-c", "read a; echo $a back; exit 3")
        assert printed == "list idle\nwatch MODIFIED idle\nexec hello back 3\n", kubeconfig
