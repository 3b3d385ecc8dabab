"""Administration of a running cluster: machines, the machine agent, and backups."""
