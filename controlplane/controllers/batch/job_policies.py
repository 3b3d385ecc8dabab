"""What failed and succeeded pods mean for their Job: its failure and success policies; pure.

Source: the Kubernetes document "Jobs: pod failure policy" and "success policy".
"""

from collections.abc import Collection
from dataclasses import dataclass

from podling.kube.objects import job_indexes, meta
from podling.kube.objects.meta import Object

IGNORE, FAIL_JOB, FAIL_INDEX, COUNT = "Ignore", "FailJob", "FailIndex", "Count"


@dataclass(frozen=True, slots=True)
class Failure:
    """What the first rule that matches a failed pod says."""

    action: str = COUNT
    message: str = ""
    """Of the action FailJob: why."""


def judge(job: Object, pod: Object) -> Failure:
    """Apply the failure policy of `job` to a failed pod."""
    rules = (job["spec"].get("podFailurePolicy") or {}).get("rules") or ()
    name = meta.key(pod)
    for index, rule in enumerate(rules):
        action = rule["action"]
        if codes := rule.get("onExitCodes"):
            if (found := _exited(pod, codes)) is not None:
                container, code = found
                text = (
                    f"Container {container} for pod {name} failed with exit code {code} "
                    f"matching {action} rule at index {index}"
                )
                return Failure(action, text)
        elif condition := _condition(pod, rule.get("onPodConditions") or ()):
            text = f"Pod {name} has condition {condition} matching {action} rule at index {index}"
            return Failure(action, text)
    return Failure()


def success(job: Object, succeeded: Collection[int]) -> str:
    """Why the Job has succeeded by its success policy; "" if it has not."""
    completions = job["spec"].get("completions") or 0
    rules = (job["spec"].get("successPolicy") or {}).get("rules") or ()
    for index, rule in enumerate(rules):
        count = rule.get("succeededCount")
        if listed := rule.get("succeededIndexes"):
            wanted = job_indexes.indexes(listed, completions)
            done = len(wanted.intersection(succeeded))
            met = done == len(wanted) or (count is not None and done >= count)
        else:
            met = count is not None and len(succeeded) >= count
        if met:
            return f"Matched rules at index {index}"
    return ""


def _exited(pod: Object, codes: Object) -> tuple[str, int] | None:
    """The first container whose exit code matches, and the code."""
    status = pod.get("status") or {}
    for field in ("containerStatuses", "initContainerStatuses"):
        for one in status.get(field) or ():
            ended = (one.get("state") or {}).get("terminated")
            if ended is None or codes.get("containerName", one["name"]) != one["name"]:
                continue
            code = ended.get("exitCode", 0)
            if code and (code in codes["values"]) is (codes["operator"] == "In"):
                return one["name"], code
    return None


def _condition(pod: Object, patterns: Collection[Object]) -> str:
    """The type of the first condition that matches a pattern."""
    for one in (pod.get("status") or {}).get("conditions") or ():
        for pattern in patterns:
            if (one["type"], one["status"]) == (pattern["type"], pattern.get("status", "True")):
                return str(one["type"])
    return ""
