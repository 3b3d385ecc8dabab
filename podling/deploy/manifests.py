"""Turns a project into ordinary Kubernetes objects, with defaults that keep it available. Pure."""

import copy
import hashlib
import re
from collections.abc import Iterable, Iterator, Mapping

import orjson

from podling.deploy import addresses, checks, model, standbys
from podling.deploy.model import Project, Service
from podling.deploy.own_objects import (
    RUN,
    SCHEDULE,
    WORKLOADS,
    Secrets,
    container,
    literal,
    own,
    present,
    written,
)
from podling.deploy.settings import Settings
from podling.deploy.templates import Template
from podling.kube import kinds
from podling.kube.deployments import release_labels
from podling.kube.objects import meta
from podling.kube.objects.meta import Object
from podling.kube.objects.project_labels import DECLARED, IMPLIED, SEED, VOLUME

_KEY = re.compile(r"[-.\w]+", re.ASCII)
"""The pattern of a valid key in a Secret's data."""


def objects(project: Project, images: Mapping[str, str], secrets: Secrets) -> list[Object]:
    """Return the project's objects in dependency order, without its Namespace and its Secrets.

    The Secrets are added to `secrets`. `images` has the image names for the packed directories, for
    the builds, and for the folders that provide the initial content of volumes.
    """
    found = list(_claims(project, images))
    services = {each.name: each for each in project.services}
    for stage in model.stages(model.needs_of(project.services)):
        for service in map(services.__getitem__, stage):
            found += addresses.objects(project, service)
            found.append(_workload(project, service, Template(project, service, images, secrets)))
    return scaled(with_variables(found, project.settings, secrets), {})


def _claims(project: Project, images: Mapping[str, str]) -> Iterator[Object]:
    spec = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
    claims = {claim.name: claim for each in project.services for claim in each.claims}
    of_servers = standbys.annotations(project)
    for name, claim in sorted(claims.items()):
        made = own(kinds.PERSISTENT_VOLUME_CLAIM, project.name, name, spec=spec)
        notes = {VOLUME: claim.identity, SEED: images.get(model.seed_key(claim))}
        notes[IMPLIED] = "true" if claim.is_implied else ""
        notes |= dict(claim.settings) | of_servers.get(name, {})
        notes[DECLARED] = " ".join(key.partition("/")[2] for key, _ in claim.settings)
        made["metadata"] |= present(annotations=present(**notes))
        yield made


def _workload(project: Project, service: Service, template: Template) -> Object:
    if service.is_job or service.schedule:
        spec: Object = {"backoffLimit": 0, "template": template.made()}
        job = own(kinds.JOB, project.name, service.name, spec=spec)
        job["metadata"]["annotations"] = {SCHEDULE: service.schedule} if service.schedule else {}
        return job
    spec = {
        "replicas": 1 if service.replicas is None else service.replicas,
        "selector": {"matchLabels": template.selector},
        "strategy": release_labels.RECREATE if service.stops_first else release_labels.ROLLING,
        "template": template.made(),
    }
    host, main = addresses.first_host(project, service.name), addresses.main_port(service)
    made = own(kinds.DEPLOYMENT, project.name, service.name, spec=spec)
    return checks.added(made, main.number if main else 0, host)


def as_applied(obj: Object) -> Object:
    """Convert a Job with a schedule annotation into a CronJob, and return any other object as it
    is.
    """
    if obj["kind"] != "Job" or not (schedule := meta.annotations(obj).get(SCHEDULE)):
        return obj
    spec = {
        "schedule": schedule,
        "concurrencyPolicy": "Forbid",
        "jobTemplate": {"spec": obj["spec"]},
    }
    return own(kinds.CRON_JOB, meta.namespace(obj), meta.name(obj), spec=spec)


def with_variables(made: Iterable[Object], settings: Settings, secrets: Secrets) -> list[Object]:
    """Return a copy of the objects in which each workload's container has its environment variables
    from `settings`.
    """
    found = copy.deepcopy(list(made))
    for workload in (each for each in found if each["kind"] in WORKLOADS):
        name, given = meta.name(workload), container(workload)
        plain, secret = settings.of(name)
        given.pop("env", None)
        given.pop("envFrom", None)
        given |= _variables(name, plain, secret, secrets)
        if workload["kind"] == "Job":
            text = orjson.dumps(
                checks.removed(workload)["spec"]["template"], option=orjson.OPT_SORT_KEYS
            )
            run = hashlib.sha256(text).hexdigest()[:16]
            workload["metadata"]["annotations"] = {**meta.annotations(workload), RUN: run}
    return found


def _variables(
    service: str, plain: Mapping[str, str], secret: Mapping[str, str], secrets: Secrets
) -> Object:
    usual = {name: each.encode() for name, each in secret.items() if _KEY.fullmatch(name)}
    listed: list[Object] = [
        {"name": name, "value": literal(it)} for name, it in sorted(plain.items())
    ]
    for name in sorted(secret.keys() - usual.keys()):  # Such as `Logging:Level`.
        source = {
            "name": secrets.add(f"{service}-env", {"value": secret[name].encode()}),
            "key": "value",
        }
        listed.append({"name": name, "valueFrom": {"secretKeyRef": source}})
    return present(
        env=listed,
        envFrom=usual and [{"secretRef": {"name": secrets.add(f"{service}-env", usual)}}],
    )


def scaled(made: Iterable[Object], counts: Mapping[str, int]) -> list[Object]:
    """Return the objects with the replica counts in `counts`, and with a PodDisruptionBudget for
    each Deployment that has more than one replica.
    """
    found = []
    for each in made:
        if each["kind"] == "Deployment":
            name, spec = meta.name(each), each["spec"]
            replicas = counts.get(name, spec["replicas"])
            if written(each) and spec["strategy"] == release_labels.RECREATE:
                replicas = min(replicas, 1)
            found.append(each | {"spec": spec | {"replicas": replicas}})
            if replicas > 1:
                budget = {"maxUnavailable": 1, "selector": spec["selector"]}
                budget["unhealthyPodEvictionPolicy"] = "AlwaysAllow"
                kind = kinds.POD_DISRUPTION_BUDGET
                found.append(own(kind, meta.namespace(each), name, spec=budget))
        elif each["kind"] != "PodDisruptionBudget":
            found.append(each)
    return found
