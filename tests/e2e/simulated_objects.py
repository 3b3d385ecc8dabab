"""Objects for clusters whose pods run no process."""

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


def template(restart, **spec):
    containers = [{"name": "app", "image": "example.invalid/app", "readinessProbe": PROBE}]
    spec = {"containers": containers, "restartPolicy": restart, **spec}
    return {"metadata": {"labels": {"app": "web"}}, "spec": spec}


def workload(kind, restart="Always", **spec):
    group = "batch" if kind == "Job" else "apps"
    selector = {} if kind == "Job" else {"selector": {"matchLabels": {"app": "web"}}}
    spec = {"template": template(restart), **selector, **spec}
    return {"apiVersion": f"{group}/v1", "kind": kind, "metadata": {"name": "web"}, "spec": spec}


def pod(restart="Always", **spec):
    named = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "web"}}
    return template(restart, **spec) | named


def config_map(**metadata):
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata}
