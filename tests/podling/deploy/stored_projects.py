"""An in-memory namespace with a project's objects, for testing plans without a cluster."""

import copy
import dataclasses

from podling.deploy.live import Live, key
from podling.deploy.releases import release as records
from podling.deploy.releases.drafts import Drafts
from podling.deploy.releases.history import History
from podling.deploy.releases.release import SUCCEEDED, Summary
from podling.deploy.rollouts import plan
from podling.kube import kinds
from podling.kube.deployments import release_labels
from podling.kube.objects import meta
from tests.podling.deploy import made_projects


class Stored:
    """A namespace whose Deployments are ready at once, and whose Jobs have completed."""

    def __init__(self):
        self.objects = {}

    @property
    def live(self):
        listed = {}
        for (kind, _), each in self.objects.items():
            listed.setdefault(kind, []).append(each)
        return Live("shop", listed)

    @property
    def history(self):
        return History(self.live)

    @property
    def drafts(self):
        return Drafts(self.history, self.live, b"salt", "me", "")

    def draft(self, *services):
        return self.drafts.deploy(made_projects.project(*services), {}, Summary(""))

    def add(self, *objects):
        for each in map(copy.deepcopy, objects):
            each["metadata"] |= {"creationTimestamp": "2027-01-01T00:00:00Z", "uid": str(key(each))}
            if each["kind"] == "Deployment":
                counts = "replicas", "updatedReplicas", "availableReplicas"
                each["status"] = dict.fromkeys(counts, each["spec"]["replicas"])
            elif each["kind"] == "Job":
                each["status"] = {"conditions": [{"type": "Complete", "status": "True"}]}
            self.objects[key(each)] = each

    def record(self, draft, outcome=SUCCEEDED):
        release = dataclasses.replace(draft.release, outcome=outcome)
        self.add(*records.encode("shop", release), *draft.secrets, *release.objects)
        return release

    def deploy(self, *services, outcome=SUCCEEDED):
        return self.record(self.draft(*services), outcome)

    def complete(self, name):
        ended = self.deployment(name)
        ended["spec"]["replicas"] = 0
        ended["metadata"]["annotations"] = {release_labels.COMPLETED: "2027-01-02T00:00:00Z"}

    def start_pod(self, name):
        owner = self.deployment(name)
        for version, kind in ("apps/v1", "ReplicaSet"), ("v1", "Pod"):
            metadata = {"name": name, "ownerReferences": [meta.controller_reference(owner)]}
            made = {"apiVersion": version, "kind": kind, "metadata": metadata}
            self.add(made | {"spec": owner["spec"]})
            owner = self.objects[key(made)]
        owner["status"] = {"containerStatuses": [{"state": {"running": {}}}]}

    def plan(self, draft):
        return plan.forward(self.history.previous, self.live, draft)

    def deployment(self, name):
        return self.objects[kinds.DEPLOYMENT, name]
