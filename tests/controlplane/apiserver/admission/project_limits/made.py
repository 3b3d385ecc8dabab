"""Objects of the project `shop` that its user may write, until a test adds to them."""

from podling.deploy import own_objects
from podling.kube import kinds


def made(kind, spec, name="web", namespace="shop", **metadata):
    obj = own_objects.own(kind, namespace, name, spec=spec)
    obj["metadata"] |= metadata
    return obj


def template(container=None, metadata=None, **spec):
    containers = [{"name": "web", "image": "nginx", **(container or {})}]
    spec = {"containers": containers, "automountServiceAccountToken": False, **spec}
    return {"metadata": {"labels": {"app": "web"}, **(metadata or {})}, "spec": spec}


def deployment(**settings):
    spec = {"selector": {"matchLabels": {"app": "web"}}, "template": template(**settings)}
    return made(kinds.DEPLOYMENT, spec)


def job(**settings):
    return made(kinds.JOB, {"template": template(restartPolicy="Never", **settings)})


def cron_job(**settings):
    spec = {"schedule": "0 3 * * *", "jobTemplate": {"spec": job(**settings)["spec"]}}
    return made(kinds.CRON_JOB, spec)


def template_of(workload):
    return workload["spec"].get("jobTemplate", workload)["spec"]["template"]


def service(notes=None, namespace="shop", **spec):
    spec = {"ports": [{"name": "a", "port": 80}], **spec}
    return made(kinds.SERVICE, spec, namespace=namespace, annotations=notes or {})


BACKEND = {"service": {"name": "web", "port": {"number": 80}}}


def ingress(host="shop.localhost", notes=None, namespace="shop", **spec):
    paths = [{"path": "/", "pathType": "Prefix", "backend": BACKEND}]
    spec = {"rules": [{"host": host, "http": {"paths": paths}}], **spec}
    return made(kinds.INGRESS, spec, namespace=namespace, annotations=notes or {})


def claim(notes=None, **spec):
    spec = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1"}}, **spec}
    return made(kinds.PERSISTENT_VOLUME_CLAIM, spec, annotations=notes or {})
