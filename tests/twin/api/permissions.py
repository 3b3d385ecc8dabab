"""Generates roles, bindings, the objects of nodes, and questions about access to them.

All names come from small sets, so that a question often just meets a rule, or just misses it.
"""

from collections.abc import Iterator, Sequence
from random import Random

from podling.kube.objects.meta import MIRROR, Object
from tests.controlplane.apiserver.authorization.rbac_objects import binding, role
from tests.manifests import pod

NAMESPACES = ("east", "west")
NAMES = tuple("abcdef")
NODES = NAMES[:2]
ACCOUNTS = [(namespace, name) for namespace in NAMESPACES for name in NAMES]
USERS = (*NAMES, *(f"system:serviceaccount:{namespace}:{name}" for namespace, name in ACCOUNTS))
VERBS = ("get", "list", "watch", "create", "update", "patch", "delete", "deletecollection")
RESOURCES = ("pods", "pods/status", "pods/log", "secrets", "deployments", "deployments/status")
PATHS = ("/a", "/a/", "/a/b", "/ab", "/b")
AUTHENTICATION = "authentication.k8s.io"
IDENTITIES = ("users", "groups", "serviceaccounts", "uids", "userextras/a", "userextras/b")
OF_NODES = {
    "": "secrets configmaps persistentvolumeclaims persistentvolumeclaims/status persistentvolumes "
    "serviceaccounts serviceaccounts/token nodes nodes/status pods pods/status pods/eviction "
    "pods/exec services endpoints events namespaces",
    "apps": "secrets deployments",
    "coordination.k8s.io": "leases",
    "resource.k8s.io": "resourceclaims resourceslices",
    "storage.k8s.io": "volumeattachments csinodes csidrivers",
}
CLUSTER_SCOPED = ("persistentvolumes", "nodes", "resourceslices", "volumeattachments", "csinodes")


def some(rng: Random, values: Sequence[str], most: int, least: int = 1) -> list[str]:
    return rng.sample(values, rng.randint(least, most))


def resource_rule(rng: Random, most: int = 3) -> Object:
    return {
        "verbs": some(rng, (*VERBS, "*"), most),
        "apiGroups": some(rng, ("", "apps", "*"), 1),
        "resources": some(rng, (*RESOURCES, "*", "*/status", "pods/*"), most),
        "resourceNames": rng.choice([[], [], some(rng, (*NAMES, "*"), most)]),
    }


def path_rule(rng: Random) -> Object:
    paths = some(rng, (*PATHS, "/a*", "/a/*", "*"), 1)
    return {"verbs": some(rng, ("get", "post", "*"), 1), "nonResourceURLs": paths}


def impersonation_rule(rng: Random) -> Object:
    """It never has the verb `*`, which also grants the constrained impersonation of 1.36."""
    return {
        "verbs": ["impersonate"],
        "apiGroups": some(rng, ("", AUTHENTICATION, "*"), 1),
        "resources": some(rng, IDENTITIES, 5),
        "resourceNames": rng.choice([[], some(rng, NAMES, 4)]),
    }


def roles_and_bindings(rng: Random) -> Iterator[Object]:
    """Users and groups have the same names, and so have Roles and ClusterRoles. One is missing."""
    subjects = [f"{kind}/{name}" for kind in ("User", "Group") for name in NAMES]
    subjects += [f"ServiceAccount/{namespace}/{name}" for namespace, name in ACCOUNTS]
    subjects.append("Group/system:serviceaccounts:east")
    for namespace in ("", *NAMESPACES):
        for name in NAMES[1:]:
            rules = [resource_rule(rng), resource_rule(rng), impersonation_rule(rng)]
            yield role(name, *rules, *([] if namespace else [path_rule(rng)]), namespace=namespace)
        local = [f"ServiceAccount/{name}" for name in NAMES if namespace]
        for number in range(12):
            kind = rng.choice(["Role", "ClusterRole"]) if namespace else "ClusterRole"
            bound = some(rng, subjects + local, 5)
            yield binding(f"b{number}", f"{kind}/{rng.choice(NAMES)}", *bound, namespace=namespace)


def referring_fields(name: str) -> list[Object]:
    """Return a part of a pod's spec for each way to refer to an object."""
    named = {"name": name}
    claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1"}}}
    volumes = [
        {"secret": {"secretName": name}},
        {"configMap": named},
        *[{"persistentVolumeClaim": {"claimName": name}}] * 4,
        {"ephemeral": {"volumeClaimTemplate": {"spec": claim}}},
        {"projected": {"sources": [{"secret": named}]}},
        {"projected": {"sources": [{"configMap": named}]}},
        {"csi": {"driver": "d", "nodePublishSecretRef": named}},
        {"flexVolume": {"driver": "d", "secretRef": named}},
        {"azureFile": {"shareName": "s", "secretName": name}},
    ]
    environments = []
    for kind in ("secret", "configMap"):
        variable = {"name": "V", "valueFrom": {f"{kind}KeyRef": {"key": "k", **named}}}
        environments += [{"env": [variable]}, {"envFrom": [{f"{kind}Ref": named}]}]
    return [
        {"serviceAccountName": name},
        {"imagePullSecrets": [named]},
        {"resourceClaims": [{"name": "c", "resourceClaimName": name}]},
        *({"volumes": [{"name": "v", **each}]} for each in volumes),
        *(
            {field: [{"name": field.lower(), "image": "i", **each}]}
            for field in ("containers", "initContainers")
            for each in environments
        ),
    ]


def bound_pod(namespace: str, name: str, node: str, fields: Object) -> Object:
    made = pod(name, metadata={"namespace": namespace}, nodeName=node)
    made["spec"] |= fields
    return made


def volume(name: str, claim: Object, secrets: Object) -> Object:
    spec = {"capacity": {"storage": "1"}, "accessModes": ["ReadWriteOnce"], "claimRef": claim}
    spec["csi"] = {"driver": "d", "volumeHandle": name, **secrets}
    return {"kind": "PersistentVolume", "metadata": {"name": name}, "spec": spec}


def attachment_and_slice(name: str, node: str) -> Iterator[Object]:
    specs = {
        "VolumeAttachment": {"attacher": "d", "source": {"persistentVolumeName": name}},
        "ResourceSlice": {"driver": "d.example", "pool": {"name": "p", "resourceSliceCount": 1}},
    }
    for kind, spec in specs.items():
        yield {"kind": kind, "metadata": {"name": name}, "spec": {"nodeName": node, **spec}}


def objects_of_nodes(rng: Random) -> Iterator[Object]:
    def reference() -> Object:
        return {"namespace": rng.choice(NAMESPACES), "name": rng.choice(NAMES)}

    claims = []
    for number in range(len(referring_fields(""))):
        target = reference()
        fields = referring_fields(target["name"])[number]
        name = NAMES[number] if number < len(NAMES) else f"p{number}"
        if "ephemeral" in str(fields):
            name = "owner"
        if "claimName" in str(fields):
            claims.append(target)
        yield bound_pod(target["namespace"], name, rng.choice((*NODES * 4, "")), fields)
    mirror = bound_pod(NAMESPACES[0], "mirror", NODES[0], referring_fields(NAMES[0])[4])
    mirror["metadata"]["annotations"] = {MIRROR: "1"}
    yield mirror
    uses = ("nodePublish", "nodeStage", "nodeExpand", "controllerPublish", "controllerExpand")
    for name, use in zip(NAMES, uses, strict=False):
        yield volume(name, rng.choice([*claims, reference()]), {f"{use}SecretRef": reference()})
        yield from attachment_and_slice(name, rng.choice(NODES))


def attributes(verb: str, group: str, resource: str, namespace: str, name: str) -> Object:
    plural, _, subresource = resource.partition("/")
    what = {"group": group, "resource": plural, "subresource": subresource}
    return {"resourceAttributes": {"verb": verb, **what, "namespace": namespace, "name": name}}


def user_review(rng: Random) -> Object:
    """Return the spec of a SubjectAccessReview."""
    who = {"user": rng.choice(USERS), "groups": some(rng, NAMES, 3, least=0)}
    if rng.random() < 0.15:
        path = {"verb": rng.choice(("get", "post")), "path": rng.choice(PATHS)}
        return who | {"nonResourceAttributes": path}
    choices = (*VERBS, "*"), ("", "apps"), (*RESOURCES, "*"), ("", *NAMESPACES), ("", *NAMES)
    return who | attributes(*map(rng.choice, choices))


def kubelet(node: str) -> Object:
    return {"user": f"system:node:{node}", "groups": ["system:nodes"]}


def node_reviews(rng: Random) -> Iterator[Object]:
    """Ask to read every object that a pod may need, and try every verb on every resource."""
    for node in NODES:
        for resource in ("secrets", "configmaps", "persistentvolumeclaims"):
            for place in (*ACCOUNTS, *((each, "owner-v") for each in NAMESPACES)):
                yield kubelet(node) | attributes("get", "", resource, *place)
    impostors = [kubelet(""), kubelet("a") | {"groups": []}, kubelet("a") | {"user": "node:a"}]
    for group, resources in OF_NODES.items():
        for resource in resources.split():
            usual = ("",) if resource.partition("/")[0] in CLUSTER_SCOPED else NAMESPACES
            namespaces = ("kube-node-lease", "east") if resource == "leases" else (*usual * 5, "")
            for verb in (*VERBS * 2, *["get"] * 6):
                place = rng.choice(namespaces), rng.choice(("", "", *NODES, *NAMES))
                asked = attributes(verb, group, resource, *place)
                if rng.random() < 0.1:
                    asked["resourceAttributes"]["subresource"] = "other"
                if rng.random() < 0.6:
                    selector = f"spec.nodeName{rng.choice(('=', '==', '!='))}{rng.choice(NODES)}"
                    asked["resourceAttributes"]["fieldSelector"] = {"rawSelector": selector}
                yield rng.choice([*map(kubelet, NODES * 15), *impostors]) | asked


def impersonation_headers(rng: Random) -> list[tuple[str, str]]:
    odd = ("system:anonymous", "system:node:a", "system:serviceaccount:east")
    groups = (*NAMES, "system:masters", "system:authenticated", "system:unauthenticated")
    headers = [("Impersonate-User", rng.choice((*USERS, *odd)))]
    for header, values in {"Group": groups, "Uid": NAMES, "Extra-a": NAMES}.items():
        if rng.random() < 0.25:
            headers += [(f"Impersonate-{header}", each) for each in some(rng, values, 2)]
    return headers
