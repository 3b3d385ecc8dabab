"""Controllers of workloads that run to completion: Job and CronJob."""
