"""Administration of a cluster: machines and their agent, backups, encryption keys and diagnosis.

`doctor` checks this machine, `network_explain` judges a connection by the NetworkPolicies, and
`newly_enforced` lists the objects that take effect after an upgrade.
"""
