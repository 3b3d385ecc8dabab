"""Builders for the specs of the objects that scenarios create. No I/O."""

from typing import Any

from podling.kube.objects.meta import Object
from podling.tools.simulate.cluster.machines import EXIT_CODES, RUNS_FOR


def pod(image: str = "app:1", cpu: str = "100m", **spec: Any) -> Object:
    container = {"name": "app", "image": image, "resources": {"requests": {"cpu": cpu}}}
    return {"containers": [container], **spec}


def template(app: str, image: str = "app:1", **spec: Any) -> Object:
    """Return a pod template with the label `app`. `spec` is passed on to `pod`."""
    return {"metadata": {"labels": {"app": app}}, "spec": pod(image, **spec)}


def selecting(app: str, **spec: Any) -> Object:
    return {"selector": {"matchLabels": {"app": app}}, **spec}


def workload(app: str, **spec: Any) -> Object:
    """Return the spec of a Deployment, ReplicaSet, StatefulSet or DaemonSet."""
    return selecting(app, template=template(app)) | spec


def job(seconds: float = 3, exit_codes: str = "0", **spec: Any) -> Object:
    """Return the spec of a Job whose pods run for `seconds`. See EXIT_CODES for `exit_codes`."""
    metadata = {"annotations": {RUNS_FOR: str(seconds), EXIT_CODES: exit_codes}}
    return {"template": {"metadata": metadata, "spec": pod(restartPolicy="Never")}, **spec}


def cron_job(schedule: str, seconds: float = 3, **spec: Any) -> Object:
    return {"schedule": schedule, "jobTemplate": {"spec": job(seconds)}, **spec}


def claim(**spec: Any) -> Object:
    return {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}, **spec}


def autoscaler(deployment: str, **spec: Any) -> Object:
    """Return the spec of a HorizontalPodAutoscaler that targets 80% of the requested CPU."""
    target = {"apiVersion": "apps/v1", "kind": "Deployment", "name": deployment}
    return {"scaleTargetRef": target, "maxReplicas": 4, **spec}
