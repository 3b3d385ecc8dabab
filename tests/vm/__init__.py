"""Podling on an emulated Debian machine, with systemd and an NFS server. See `scripts/test-vm`."""
