"""What it takes to operate a cluster once it runs.

    machines/    joins, upgrades and removes machines
    agent/       the process that runs on each machine of such a cluster
    volumes/     replicates, moves and recovers volumes
    backups/     backs up and restores a whole cluster
    project_backups/  backs up and restores one project's volumes
    alerts/      tells webhooks when something stays wrong
    images/      shares images among machines, and collects unused ones
    uploads/     serves the requests with which a deploy sends code and undeletes volumes
    encryption/  encrypts Secrets, and rotates the keys

`doctor` and `required_isolation` check this machine, and `network_explain` judges a connection by
the NetworkPolicies.
"""
