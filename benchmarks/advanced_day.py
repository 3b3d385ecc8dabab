#!/usr/bin/env python3
"""Measure the CPU time of advancing an in-memory cluster that has a CronJob for every minute.

    benchmarks/advanced_day.py [--hours 24] [--runs 1]

To measure another build, run this file with the Python of that build's environment.
"""

import argparse

from measuring import ProcessorTime, fresh_cluster, memory

POD = {"restartPolicy": "Never", "containers": [{"name": "main", "image": "busybox"}]}
CRON_JOB = {
    "apiVersion": "batch/v1",
    "kind": "CronJob",
    "metadata": {"name": "tick"},
    "spec": {"schedule": "* * * * *", "jobTemplate": {"spec": {"template": {"spec": POD}}}},
}
CRON_JOBS = "/apis/batch/v1/namespaces/default/cronjobs"


def measure(minutes: int) -> None:
    with fresh_cluster(1, 1, in_memory=True) as cluster:
        created = cluster.api.request("POST", CRON_JOBS, CRON_JOB)
        used = ProcessorTime(cluster)
        cluster.clock.advance(60 * minutes, timeout=3600)
        wall, seconds = used.wall(), sum(used.seconds().values())
        listed = cluster.api.request("GET", CRON_JOBS)
        if "lastSuccessfulTime" not in listed["items"][0]["status"]:
            raise SystemExit("no Job has succeeded")
        first, last = (int(each["metadata"]["resourceVersion"]) for each in (created, listed))
        megabytes = sum(memory(pid)[0] for pid in used.pids.values())
    print(
        f"{minutes} minutes: {seconds:.1f} s of CPU time in {wall:.1f} s, {megabytes:.0f} MB; "
        f"a Job takes {1000 * seconds / minutes:.1f} ms and {(last - first) / minutes:.1f} writes"
    )


def main() -> None:
    parser = argparse.ArgumentParser(description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--hours", type=float, default=24)
    parser.add_argument("--runs", type=int, default=1)
    options = parser.parse_args()
    for _ in range(options.runs):
        measure(round(60 * options.hours))


if __name__ == "__main__":
    main()
