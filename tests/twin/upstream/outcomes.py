"""Reduces answers to what both servers must agree on, and keeps those of kube-apiserver."""

import gzip
import hashlib
import re
from collections import defaultdict
from operator import itemgetter
from pathlib import Path

import orjson
import yaml

from podling.controlplane.apiserver.request import warning_headers
from tests.twin.api.responses import VARYING

LOADER = getattr(yaml, "CSafeLoader", yaml.SafeLoader)
FOLDER = Path(__file__).with_name("answers")
NUMBERED = {
    "resourceVersion": "revision",
    "time": "time",
    "token": "token",
    "caBundle": "bundle",
    "clusterIP": "address",
    "nodePort": "port",
    "healthCheckNodePort": "port",
}
"""Each server chooses these values. Their numbers still show whether they stay the same."""
CHOSEN = re.compile(
    rf"{VARYING.pattern}|127\.9\.\d+\.\d+|\b3[0-2]\d\d\d\b|127\.0\.0\.1:\d+/\d+|^\d+(m\d*)?s?(?<=[ms])$"
    r"|(?<=generated-)\w{5}"
)
"""Also cluster IPs and node ports in texts, the URLs of webhooks, ages, and generated names."""
QUOTED_PATCH = re.compile(r'^patch: Invalid value: "(\\.|[^"\\])*": ')
"""Upstream quotes the whole patched object there, and Podling the patch."""
LARGE = 1000


def decode(response):
    """Return the body of a response as a value; None if it is protobuf."""
    media = response.headers.get("content-type", "")
    if "json" in media:
        return orjson.loads(response.body)
    if "yaml" in media:
        is_json = response.body.startswith(b"{")
        return "JSON instead of YAML" if is_json else yaml.load(response.body, LOADER)
    return None if "protobuf" in media else response.body.decode()


class Outcomes:
    """The outcomes of one case, in which equal chosen values get equal numbers."""

    def __init__(self, case):
        self._id = case.id
        self._numbers = defaultdict(dict)

    def of(self, response, body, reviews):
        warnings = warning_headers.decode({"Warning": response.headers.get("warning", "")})
        if any("Invalid value" in text for text in warnings):
            warnings.sort()  # Upstream evaluates the rules of a schema in no fixed order.
        outcome = {
            "code": response.status,
            "type": response.headers.get("content-type", "").partition(";")[0],
            "warnings": warnings,
            "body": body,
            "reviews": reviews,
        }
        if response.body.startswith(b"{\n"):
            outcome["indented"] = True
        return self._comparable(outcome)

    def _comparable(self, value, key=""):
        if isinstance(value, list):
            return [self._comparable(item, key) for item in value]
        if isinstance(value, dict):
            if len(value) > LARGE:
                return hashlib.sha256(orjson.dumps(value, option=orjson.OPT_SORT_KEYS)).hexdigest()
            value = _stable(value)
            return {name: self._comparable(value[name], name) for name in sorted(value)}
        if key in NUMBERED and value and value != "None":
            numbers = self._numbers[NUMBERED[key]]
            return f"{NUMBERED[key]} {numbers.setdefault(value, len(numbers) + 1)}"
        if isinstance(value, str):
            return CHOSEN.sub("*", value[: 10 * LARGE]).replace(self._id, "$ID")
        return value


def _stable(obj):
    """Return an object without what depends on other cases, or on the order of Go's maps."""
    if "metadata" in obj and ("items" in obj or "rows" in obj):
        chosen = {"resourceVersion", "continue"}
        metadata = {key: bool(v) if key in chosen else v for key, v in obj["metadata"].items()}
        return obj | {"metadata": metadata}
    if obj.get("kind") in ("CustomResourceDefinition", "ValidatingAdmissionPolicy"):
        return _without_own_writes(obj) if "metadata" in obj else obj
    if obj.get("kind") == "APIResourceList":
        resources = [entry | {"verbs": sorted(entry["verbs"])} for entry in obj["resources"]]
        return obj | {"resources": sorted(resources, key=itemgetter("name"))}
    if "priority" in obj and "description" in obj:  # Our columns are described in our own words.
        return obj | {"description": ""}
    causes = obj.get("details", {}).get("causes", ()) if obj.get("kind") == "Status" else ()
    if causes and obj.get("reason") == "Invalid":
        texts = {"{field}: {message} ({reason})".format_map(defaultdict(str, c)) for c in causes}
        texts = {QUOTED_PATCH.sub("patch: ", text) for text in texts}
        heading = obj["message"].partition(" is invalid: ")[0]
        return obj | {"message": heading, "details": obj["details"] | {"causes": sorted(texts)}}
    return obj


def _without_own_writes(obj):
    """The server writes a status at a time of its own, and upstream's leaves that of a policy to
    the controller manager, which does not run here.
    """
    entries = obj["metadata"].get("managedFields", ())
    clients = [entry for entry in entries if entry["manager"] != "kube-apiserver"]
    status = obj.get("status") if obj["kind"] == "CustomResourceDefinition" else None
    if status and status.get("conditions"):
        # Upstream's controller for the approval races with the others.
        conditions = sorted(status["conditions"], key=lambda each: "Approval" in each["type"])
        status = status | {"conditions": conditions}
    return obj | {"metadata": obj["metadata"] | {"managedFields": clients}, "status": status}


def load(topic):
    """Return the recorded outcomes of a file's cases by their ID."""
    path = FOLDER / f"{topic}.json.gz"
    return orjson.loads(gzip.decompress(path.read_bytes())) if path.exists() else {}


def save(topic, outcomes):
    data = orjson.dumps(outcomes, option=orjson.OPT_SORT_KEYS)
    (FOLDER / f"{topic}.json.gz").write_bytes(gzip.compress(data, mtime=0))
