"""Objects for clusters whose pods run no process."""

from functools import partial

from tests import manifests

CRD = """
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: greetings.example.com}
spec:
  group: example.com
  scope: Namespaced
  names: {kind: Greeting, plural: greetings, shortNames: [hi]}
  versions:
    - name: v1
      served: true
      storage: true
      schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}
"""
GREETING = {"apiVersion": "example.com/v1", "kind": "Greeting", "metadata": {"name": "ada"}}
PROBE = {"tcpSocket": {"port": 80}, "initialDelaySeconds": 600}
APP = {"name": "app", "image": "example.invalid/app", "readinessProbe": PROBE}


def template(restart, **spec):
    spec = {"containers": [dict(APP)], "restartPolicy": restart, **spec}
    return {"metadata": {"labels": {"app": "web"}}, "spec": spec}


def workload(kind, restart="Always", **spec):
    group = "batch" if kind == "Job" else "apps"
    selector = {} if kind == "Job" else {"selector": {"matchLabels": {"app": "web"}}}
    spec = {"template": template(restart), **selector, **spec}
    return {"apiVersion": f"{group}/v1", "kind": kind, "metadata": {"name": "web"}, "spec": spec}


pod = partial(manifests.pod, "web", container=APP, restartPolicy="Always")


def config_map(**metadata):
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata}
