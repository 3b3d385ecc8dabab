"""Controllers of volumes and their claims: binding, provisioning, reclaiming, protection."""
