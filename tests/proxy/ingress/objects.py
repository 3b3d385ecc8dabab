"""Ingresses for tests."""

from podling.proxy.ingress.annotation_values import PREFIX


def backend(service):
    return {"service": {"name": service, "port": {"number": 80}}}


def ingress(name, *rules, namespace="default", nginx=None, annotations=None, **spec):
    """Each rule is `HOST/PATH SERVICE`, followed by the path type if that is not Prefix."""
    listed = []
    for rule in rules:
        where, service, path_type = (*rule.split(), "Prefix")[:3]
        host, slash, path = where.partition("/")
        paths = [{"path": slash + path, "pathType": path_type, "backend": backend(service)}]
        listed.append({"http": {"paths": paths}} | ({"host": host} if host else {}))
    notes = {PREFIX + key: value for key, value in (nginx or {}).items()} | (annotations or {})
    return {
        "apiVersion": "networking.k8s.io/v1",
        "kind": "Ingress",
        "metadata": {"namespace": namespace, "name": name, "annotations": notes},
        "spec": spec | ({"rules": listed} if listed else {}),
    }
