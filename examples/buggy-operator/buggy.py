"""An operator with three bugs. It passes test_ordinary.py, and test_faults.py finds each bug."""

from datetime import UTC, datetime

import sites


def reconcile(site):
    if site.is_deleted:
        site.delete_route()
        site.set_finalizer(present=False)
        return
    if not site.has_finalizer:
        # A leak: if the operator stops between these two writes, nothing removes the route.
        site.create_route()
        site.set_finalizer(present=True)
    # A double create: if the response is lost, the next attempt makes a second Secret.
    name = site.status.get("secretName") or site.create_secret(generateName=f"{site.name}-")
    # A hot loop: the new time changes the Site, and each change is reconciled.
    site.set_status(secretName=name, lastReconciled=datetime.now(UTC).isoformat())


if __name__ == "__main__":
    sites.run(reconcile)
