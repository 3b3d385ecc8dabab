#!/usr/bin/env python3
"""Benchmark `podling ui` in headless Chromium, on a large cluster that keeps changing.

    benchmarks/ui.py [--nodes 1000] [--pods 5000] [--rate 200] [--seconds 20] [--in-memory]

Each view gets a new `podling ui` and a new browser, so its first picture includes listing the
cluster. The changes set a label of one pod after another, and one in `--scaling` scales a
Deployment. Twice a second a marker pod is created, and the time is taken from before that request
until the frame in which the page shows it. It needs Chromium (apt install chromium).
"""

import argparse
import asyncio
import contextlib
import itertools
import shutil
import time
from dataclasses import dataclass

from measuring import Goal, cpu_seconds, fresh_cluster, memory, patient_client, report, served_page
from playwright.async_api import Browser, Page, Playwright, async_playwright

from podling.aiokit.tasks import TaskSet
from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.objects import meta
from podling.kube.objects.errors import ApiError
from podling.kube.objects.meta import Object
from podling.testing.cluster import TestCluster

FIRST_PICTURE = Goal(2, "s")
CHANGE = Goal(500, "ms")
NAMESPACE = "default"
DEPLOYMENT_SIZE = 50
IN_FLIGHT = 32
MARKER_SECONDS = 0.53
"""Not a multiple of any view's interval, so that markers meet it in all phases."""
PATIENCE = 300.0
FLAGS = ["--no-sandbox", "--disable-gpu", "--disable-background-networking", "--no-proxy-server"]
CONTAINERS = [{"name": "web", "image": "web:1"}]

RECORDER = """
const numbers = (selector, text) => [...document.querySelectorAll(selector)]
  .map((each) => Number(/^(?:.*a-marker-)?(\\d+)$/.exec(text(each))?.[1] ?? 0));
window.readings = [];
window.firstPicture = 0;
(function look() {
  if (!firstPicture && document.querySelector("%s")) firstPicture = Date.now() / 1000;
  const reading = (%s) ? Math.max(0, ...%s) : -1;
  if (reading > (readings.at(-1)?.[0] ?? -1)) readings.push([reading, Date.now() / 1000]);
  requestAnimationFrame(look);
})();
"""


@dataclass(frozen=True)
class View:
    """How to tell, in JavaScript, what a view shows."""

    address: str
    first: str
    """A selector of what it shows first: nodes, owners or the latest writes."""
    is_complete: str
    """Whether it has read all `{pods}` pods, or the whole history."""
    numbers: str
    """The numbers of the markers that it shows or, with `by_revision`, of the revisions."""
    by_revision: bool = False


VIEWS = {
    "cluster": View(
        "cluster?node={node}",
        "[data-tile]",
        "document.querySelector('section.nodes')?.dataset.podCount >= {pods}",
        "numbers('[data-pod]', (each) => each.dataset.pod)",
    ),
    "workloads": View(
        "workloads",
        ".row",
        "document.querySelector('.totals strong')?.textContent.replace(/\\D/g, '') >= {pods}",
        "numbers('.row .name', (each) => each.textContent)",
    ),
    "timeline": View(
        "timeline",
        ".writes li",
        "document.querySelector('.heading .badge')?.textContent === 'Live'",
        "numbers('.writes li:first-child .when b', (each) => each.textContent)",
        by_revision=True,
    ),
}


class Load:
    """Fills the cluster, and then changes it."""

    def __init__(self, client: Client, options: argparse.Namespace) -> None:
        self._client = client
        self._options = options
        whole, rest = divmod(options.pods, DEPLOYMENT_SIZE)
        sizes = [DEPLOYMENT_SIZE] * whole + [rest] * bool(rest)
        self._sizes = {f"app-{number}": size for number, size in enumerate(sizes)}
        self._pods: list[str] = []
        self._markers = itertools.count(1)
        self.node = ""
        self.done = 0
        """Changes that the cluster has acknowledged."""

    async def fill(self) -> None:
        for name, size in self._sizes.items():
            labels = {"app": name}
            template = {"metadata": {"labels": labels}, "spec": {"containers": CONTAINERS}}
            spec = {"replicas": size, "selector": {"matchLabels": labels}, "template": template}
            await self._create(kinds.DEPLOYMENT, name, spec)
        async with asyncio.timeout(PATIENCE):
            while True:
                listed = (await self._client.list(kinds.DEPLOYMENT, NAMESPACE)).items
                if sum(d["status"].get("readyReplicas", 0) for d in listed) == self._options.pods:
                    break
                await asyncio.sleep(1)
        async for page in self._client.pages(kinds.POD, NAMESPACE):
            self._pods += map(meta.name, page.items)
            self.node = page.items[0]["spec"]["nodeName"] if page.items else self.node

    async def change_steadily(self) -> None:
        """Changes that the cluster has no room for are left out, and lower the rate reached."""
        began, names = time.perf_counter(), list(self._sizes)
        async with TaskSet("changes") as tasks:
            for number in itertools.count():
                await asyncio.sleep(began + number / self._options.rate - time.perf_counter())
                scaling, rest = divmod(number, self._options.scaling)
                patch: Object = {"metadata": {"labels": {"change": str(number)}}}
                kind, name = kinds.POD, self._pods[number % len(self._pods)]
                if not rest:
                    kind, name = kinds.DEPLOYMENT, names[scaling // 2 % len(names)]
                    patch = {"spec": {"replicas": self._sizes[name] + 1 - scaling % 2}}
                if len(tasks) < IN_FLIGHT:
                    tasks.spawn(self._patch(kind, name, patch), name="change")

    async def mark(self) -> tuple[int, int]:
        """Create a marker, whose name sorts first, and return its number and its revision."""
        number = next(self._markers)
        spec = {"containers": CONTAINERS, "nodeName": self.node}
        created = await self._create(kinds.POD, f"a-marker-{number}", spec)
        return number, int(meta.resource_version(created))

    async def unmark(self, number: int) -> None:
        await self._client.delete(
            kinds.POD, f"a-marker-{number}", NAMESPACE, grace_period_seconds=0
        )

    async def _create(self, kind: kinds.Kind, name: str, spec: Object) -> Object:
        obj = {"metadata": {"name": name}, "spec": spec}
        return await self._client.create(kind, obj, NAMESPACE)

    async def _patch(self, kind: kinds.Kind, name: str, patch: Object) -> None:
        with contextlib.suppress(ApiError):  # Scaling down has deleted the pod.
            await self._client.patch(kind, name, patch, NAMESPACE)
            self.done += 1


async def memories(browser: Browser, page: Page, server: int) -> tuple[float, ...]:
    """Return megabytes of the server, the page's process and its heap, and its DOM nodes."""
    own, whole = await page.context.new_cdp_session(page), await browser.new_browser_cdp_session()
    await own.send("HeapProfiler.collectGarbage")
    heap = (await own.send("Runtime.getHeapUsage"))["usedSize"] / 1e6
    nodes = (await own.send("Memory.getDOMCounters"))["nodes"]
    processes = (await whole.send("SystemInfo.getProcessInfo"))["processInfo"]
    renderer = max(memory(each["id"])[0] for each in processes if each["type"] == "renderer")
    return memory(server)[0], renderer, heap, nodes


async def measure(
    name: str, browser: Browser, server: tuple[str, int], load: Load, options: argparse.Namespace
) -> None:
    view, (link, pid) = VIEWS[name], server
    page = await browser.new_page(viewport={"width": 1440, "height": 900})
    page.set_default_timeout(30_000)
    is_complete = view.is_complete.format(pods=options.pods)
    await page.add_init_script(RECORDER % (view.first, is_complete, view.numbers))
    opened = time.time()
    await page.goto(f"{link}#/{view.address.format(node=load.node)}")
    while not (readings := await page.evaluate("readings")):
        if time.time() - opened > 120:
            print(f"{name}: no complete picture within 120 s")
            return
        await asyncio.sleep(0.1)
    first = await page.evaluate("firstPicture")
    report(f"{name}: first picture", [first - opened], "s", FIRST_PICTURE)
    report(f"{name}: complete picture", [readings[0][1] - opened], "s")
    marks: list[tuple[float, int, int]] = []
    samples = [await memories(browser, page, pid)]
    began, done, used = time.time(), load.done, sum(cpu_seconds(pid))
    for _ in range(4):
        end = time.time() + options.seconds / 4
        while (now := time.time()) < end:
            marks.append((now, *await load.mark()))
            await asyncio.sleep(now + MARKER_SECONDS - time.time())
            if len(marks) > 3:
                await load.unmark(marks[-4][1])
        samples.append(await memories(browser, page, pid))
    seconds = time.time() - began
    rate, cores = (load.done - done) / seconds, (sum(cpu_seconds(pid)) - used) / seconds
    await asyncio.sleep(2)
    report_delays(name, marks, await page.evaluate("readings"))
    for _, number, _ in marks[-3:]:
        await load.unmark(number)
    writes = (marks[-1][2] - marks[0][2]) / (marks[-1][0] - marks[0][0])
    print(f"    reached {rate:.0f} changes/s, which with their effects are {writes:.0f} writes/s")
    print(f"    the server used {cores:.2f} cores; memory at the start and after each quarter:")
    titles = ("server, MB", "page's process, MB", "page's heap, MB", "page's DOM nodes")
    for title, values in zip(titles, zip(*samples, strict=True), strict=True):
        print(f"    {title:<20}", *(f"{value:8.1f}" for value in values), flush=True)


def report_delays(
    name: str, marks: list[tuple[float, int, int]], readings: list[list[float]]
) -> None:
    """A marker that never showed counts as infinitely late."""
    delays = []
    for sent, number, revision in marks:
        wanted = revision if VIEWS[name].by_revision else number
        seen = next((when for reading, when in readings if reading >= wanted), float("inf"))
        delays.append((seen - sent) * 1e3)
    report(f"{name}: a change is visible", delays, "ms", CHANGE)


async def launched(playwright: Playwright) -> Browser:
    program = shutil.which("chromium") or shutil.which("chromium-browser")
    return await playwright.chromium.launch(executable_path=program, args=FLAGS)


async def run(cluster: TestCluster, options: argparse.Namespace) -> None:
    async with patient_client(cluster) as client, async_playwright() as playwright:
        load, began = Load(client, options), time.perf_counter()
        await load.fill()
        where = "in memory" if options.in_memory else "with one real replica"
        size = f"{options.pods} pods on {options.nodes} nodes, {where}"
        print(f"{size}, Ready after {time.perf_counter() - began:.0f} s", flush=True)
        async with TaskSet("load") as tasks:
            tasks.spawn(load.change_steadily(), name="changes")
            for name in options.views:
                async with served_page(cluster) as server, await launched(playwright) as browser:
                    await measure(name, browser, server, load, options)


def main() -> None:
    parser = argparse.ArgumentParser(description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--nodes", type=int, default=1000)
    parser.add_argument("--pods", type=int, default=5000)
    parser.add_argument("--rate", type=float, default=200.0, help="changes a second")
    parser.add_argument("--scaling", type=int, default=100, help="one change in this many scales")
    parser.add_argument("--seconds", type=float, default=20.0, help="of each view")
    parser.add_argument("--views", nargs="+", choices=VIEWS, default=list(VIEWS))
    parser.add_argument("--in-memory", action="store_true", help="instead of a real replica")
    options = parser.parse_args()
    if options.in_memory:
        made = fresh_cluster(1, options.nodes, in_memory=True)
    else:
        made = fresh_cluster(1, 0, hollow_nodes=options.nodes)
    with made as cluster:
        asyncio.run(run(cluster, options))


if __name__ == "__main__":
    main()
