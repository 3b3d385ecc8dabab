"""An operator for Sites that passes every trial, except with the flaws that its arguments name."""

import contextlib
import hashlib
import sys
import threading

import sites

FLAWS = set(sys.argv[1:])
SITES = f"/apis/{sites.API_VERSION}/sites"
news = threading.Event()


def watch(path):
    for _ in sites.call("GET", f"{path}?watch=true"):
        news.set()


def read(path):
    with sites.tolerating(404):
        return sites.request("GET", path)


def owned(site, name):
    owner = {"apiVersion": sites.API_VERSION, "kind": "Site", "name": site.name}
    return {"name": name, "ownerReferences": [owner | {"uid": site.metadata["uid"]}]}


def keep_route(site):
    name = site.name if "no-namespace" in FLAWS else f"{site.namespace}.{site.name}"
    path = f"{sites.ROUTES}/{name}"
    data = {"host": "fixed" if "no-effect" in FLAWS else site.spec["host"]}
    if site.is_deleted:
        if "leak" not in FLAWS and read(path):
            sites.request("DELETE", path)
    elif not read(path):
        sites.request("POST", sites.ROUTES, {"metadata": {"name": name}, "data": data})
    elif "overwrite" in FLAWS:
        for number in range(10 if "slow" in FLAWS and "labels" in read(path)["metadata"] else 0):
            threading.Event().wait(0.25)
            read(f"{path}-{number}")
        sites.request("PUT", path, {"metadata": {"name": name}, "data": data})
    elif "no-update" not in FLAWS:
        sites.request("PATCH", path, {"data": data, "immutable": "immutable" in FLAWS})


def keep_pod(site):
    pods = f"/api/v1/namespaces/{site.namespace}/pods"
    name = "web" if "one-name" in FLAWS else site.name
    label = hashlib.sha256(site.name.encode()).hexdigest()[:8]
    labels = {"site": f"{site.name}-web" if "long-label" in FLAWS else label}
    containers = [{"name": "web", "image": site.spec["image"]}]
    if not (pod := read(f"{pods}/{name}")):
        metadata = owned(site, name) | {"labels": labels}
        sites.request("POST", pods, {"metadata": metadata, "spec": {"containers": containers}})
        return
    images = [each["image"] for each in pod["spec"]["containers"]]
    is_ready = all(each["ready"] for each in pod["status"].get("containerStatuses", ()))
    is_old = images[0] != site.spec["image"] or ("no-sidecars" in FLAWS and len(images) > 1)
    if is_old and (is_ready or "waits" not in FLAWS):
        sites.request("DELETE", f"{pods}/{name}?gracePeriodSeconds=0")


def keep_secret(site):
    path = f"/api/v1/namespaces/{site.namespace}/secrets/{site.name}"
    if "new-password" in FLAWS and read(path):
        sites.request("DELETE", path)
    FLAWS.discard("new-password")
    if not read(path):
        site.create_secret(name=site.name)


def bind(site):
    path = f"/apis/rbac.authorization.k8s.io/v1/clusterrolebindings/{site.name}"
    subjects = [{"kind": "ServiceAccount", "name": "default", "namespace": site.namespace}]
    if "shares-binding" in FLAWS and read(path):
        subjects += read(path)["subjects"]
    role = {"kind": "ClusterRole", "name": "sites"}
    body = {"metadata": {"name": site.name}, "roleRef": role, "subjects": subjects}
    sites.request("PUT", path, body)


def reconcile(site):
    if site.is_deleted:
        keep_route(site)
        if "last-words" in FLAWS:
            site.create_secret(generateName="backup-")
        site.set_finalizer(present=False)
    elif not (site.status and "once" in FLAWS):
        site.set_finalizer(present=True)
        keep_route(site)
        if FLAWS & {"optional-read", "needed-read"}:
            with sites.tolerating(403 if "optional-read" in FLAWS else 404):
                sites.request("GET", "/api/v1/nodes")
        keep_pod(site)
        keep_secret(site)
        if FLAWS & {"takes-binding", "shares-binding"} and not site.status:
            bind(site)
        site.set_status(secretName=site.name)
        if "changed" in site.spec["host"] and "option-needs-right" in FLAWS:
            sites.request("POST", "/api/v1/namespaces", {"metadata": {"name": "extra"}})
        if "changed" in site.spec["host"] and "option-loops" in FLAWS:
            threading.Event().wait(0.2)  # This loop is too slow to count as a hot one.
            site.set_status(lastReconciled=site.metadata["resourceVersion"])


for _ in range(6 if "scans" in FLAWS else 0):  # kopf begins like this.
    with sites.tolerating(403):
        sites.request("GET", "/api/v1/namespaces")
        break
    threading.Event().wait(1)
children = () if "blind" in FLAWS else (sites.ROUTES, "/api/v1/pods", "/api/v1/secrets")
for watched in (SITES, *children):
    threading.Thread(target=watch, args=[watched], daemon=True).start()
while news.wait():
    news.clear()
    for item in sites.request("GET", SITES)["items"]:
        with contextlib.suppress(OSError):
            reconcile(sites.Site(item["metadata"]["namespace"], item["metadata"]["name"]))
