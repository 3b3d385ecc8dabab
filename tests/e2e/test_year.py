"""After a year of builds, Jobs, restarts, failed pulls, renewals and backups, nothing still grows.

`PODLING_YEAR_DAYS` shortens the year. The cluster's clock keeps up with it, so that Events and
history expire. Logs and the store's files grow and are cut in turns, so they get a ceiling.
"""

import contextlib
import os
import shutil
from collections import Counter
from pathlib import Path

import pytest

from podling.cluster.layout import Layout
from podling.cluster.state import cluster_file
from podling.kube.client import kubeconfig
from podling.kube.client.client import Client
from podling.kube.kinds import INGRESS, JOB, POD, SECRET
from podling.launcher import image_loading
from tests import abilities
from tests.e2e.shell import SMALL, Shell, pid
from tests.e2e.web_pods import get
from tests.manifests import pod
from tests.node.images.made_images import image, layer, programs, write_layout
from tests.node.images.registry import TestRegistry, serving
from tests.proxy.certificates import secret, self_signed, trusting
from tests.proxy.ingress.objects import ingress
from tests.waiting import until

pytestmark = [pytest.mark.release, pytest.mark.e2e, abilities.needs(abilities.CONTAINERS)]

DAYS = int(os.environ.get("PODLING_YEAR_DAYS", "365"))
JOBS_A_DAY = 6
MIB = 1 << 20
GROWTH = {"files": 5, "bytes": MIB, "descriptors": 10, "mounts": 0, "memory": 8 * MIB}
"""What each directory or process may gain in the second half of the year."""
CEILINGS = {"files": 50, "bytes": 256 * MIB}
HOST = "shop.localhost"
FAIL_ONCE = ["sh", "-c", "test -e /work/tried || { echo > /work/tried; exit 1; }"]


class Year:
    def __init__(self, podling: Shell, client: Client, registry: TestRegistry) -> None:
        self.podling = podling
        self.client = client
        self.registry = registry
        self.base = programs("sh", "sleep")

    def build(self, day: int) -> list[str]:
        """Push one new image and load another, and return their names."""
        pushed, loaded = (
            image([self.base, layer({"build": f"{way} {day}\n".encode()})], Env=["PATH=/bin"])
            for way in ("pushed", "loaded")
        )
        folder = self.podling.root.parent / "build"
        write_layout(folder, {"loaded:1": loaded})
        image_loading.from_path(Layout(self.podling.root), folder)
        shutil.rmtree(folder)
        return [self.registry.push("pushed:latest", pushed), "loaded:1"]

    async def live(self, day: int) -> None:
        names = self.build(day)
        for number in range(JOBS_A_DAY):
            template = pod(
                image=names[number % 2],
                command=FAIL_ONCE,
                restartPolicy="OnFailure",
                volumes=[{"name": "work", "emptyDir": {}}],
                container={"volumeMounts": [{"name": "work", "mountPath": "/work"}]},
            )
            spec = {"ttlSecondsAfterFinished": 0, "template": {"spec": template["spec"]}}
            metadata = {"name": f"job-{day}-{number}", "namespace": "default"}
            await self.client.create(JOB, {"metadata": metadata, "spec": spec})
        await self.fail_to_pull(day)
        if day % 7 == 1:
            await self.podling.beside("backup", "--every=168h", "--keep=1")
            await self.renew_certificate()
            await self.podling.beside("clock", "advance", "7d")
        await self.wait_for_pods(1 + 2 * JOBS_A_DAY)

    async def open_shop(self) -> None:
        await self.client.create(SECRET, secret("tls", self_signed(HOST)))
        tls = [{"hosts": [HOST], "secretName": "tls"}]
        await self.client.create(INGRESS, ingress("shop", f"{HOST}/ none", tls=tls))

    async def renew_certificate(self) -> None:
        certificate = self_signed(HOST)
        await self.client.update(SECRET, secret("tls", certificate))
        _, port = cluster_file.load(self.podling.root / "cluster.yaml").local_ingress_ports

        def is_served() -> bool:
            try:
                return bool(get("127.0.0.1", port, HOST, trusting(certificate)))
            except OSError:
                return False

        await until(is_served, "the new certificate is served", seconds=120, pause=0.2)

    async def fail_to_pull(self, day: int) -> None:
        name = self.registry.push("broken:latest", image([layer({"lost": b"%d" % day})]))
        lost, _ = self.registry.blobs.popitem()
        await self.client.create(POD, pod(f"broken-{day}", image=name, namespace="default"))
        await until(lambda: self.registry.count("GET", lost), "a pull", seconds=120, pause=0.05)
        self.registry.seen.clear()
        await self.client.delete(POD, f"broken-{day}", "default")

    async def wait_for_pods(self, most: int) -> None:
        async def are_few() -> bool:
            return len((await self.client.list(POD, "default")).items) <= most

        await until(are_few, f"at most {most} pods are left", seconds=180, pause=0.2)

    async def measure(self) -> Counter[tuple[str, str]]:
        root = self.podling.root
        await self.wait_for_pods(1)
        # The base, the two newest builds, and that of the pod which runs all year.
        await until(
            lambda: len(os.listdir(root / "images/layers")) == 4, "a sweep", seconds=180, pause=1
        )
        return usage(self.podling)


def usage(podling: Shell) -> Counter[tuple[str, str]]:
    found = Counter[tuple[str, str]]()
    for folder, folders, files in os.walk(podling.root):
        part = "/".join(Path(folder).relative_to(podling.root).parts[:2])
        found[part, "files"] += len(folders) + len(files)
        for name in files:
            with contextlib.suppress(FileNotFoundError):
                found[part, "bytes"] += Path(folder, name).lstat().st_size
    for lock in podling.root.glob("run/*.lock"):
        process = Path("/proc", str(pid(podling, lock.stem)))
        pages = int((process / "statm").read_text().split()[1])
        found[lock.stem, "memory"] = pages * os.sysconf("SC_PAGE_SIZE")
        found[lock.stem, "descriptors"] = len(os.listdir(process / "fd"))
        found[lock.stem, "mounts"] = (process / "mountinfo").read_text().count(str(podling.root))
    return found


def bound(part: str, measure: str, at_half: int) -> int:
    is_cut_in_turns = part in ("logs", "backups") or "replica" in part or "store" in part
    if is_cut_in_turns and measure in CEILINGS:
        return CEILINGS[measure]
    return at_half + GROWTH[measure]


@pytest.mark.timeout(7200)
async def test_nothing_grows_in_the_second_half_of_a_year(podling: Shell) -> None:
    podling("up", *SMALL)
    transport = kubeconfig.transport(kubeconfig.load(Layout(podling.root).kubeconfig))
    async with contextlib.AsyncExitStack() as stack:
        stack.push_async_callback(transport.close)
        stack.callback(shutil.rmtree, podling.root / "backups", ignore_errors=True)  # Never purged.
        client = Client(transport, user_agent="year")
        year = Year(podling, client, await stack.enter_async_context(serving()))
        lasting = "trap exit TERM; sleep inf & wait"
        podling("kubectl", "run", "old", f"--image={year.build(0)[1]}", "--", "sh", "-c", lasting)
        podling("kubectl", "wait", "pod/old", "--for=condition=Ready", "--timeout=90s")
        await year.open_shop()
        seen = []
        for day in range(1, DAYS + 1):
            await year.live(day)
            if day in (DAYS // 2, DAYS):
                seen.append(await year.measure())
    half, end = seen
    for key in sorted(end):
        print(*key, half[key], end[key])  # noqa: T201 - the figures, for `pytest -s`
    assert end["backups", "files"] == 1
    read = "read -r build < /build; echo $build"
    assert podling("kubectl", "exec", "old", "--", "sh", "-c", read) == "loaded 0\n"
    assert {key: (half[key], end[key]) for key in end if end[key] > bound(*key, half[key])} == {}
