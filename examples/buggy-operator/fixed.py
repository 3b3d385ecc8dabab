"""The operator of buggy.py without its bugs."""

import sites


def reconcile(site):
    if site.is_deleted:
        site.delete_route()
        site.set_finalizer(present=False)
        return
    # The finalizer is there before anything that it has to clean up.
    if not site.has_finalizer:
        site.set_finalizer(present=True)
    # The status is written once, and last, so that it vouches for everything before it.
    if "secretName" not in site.status:
        site.create_route()
        # With a name that follows from the Site, a second attempt finds the first one's Secret.
        name = f"{site.name}-password"
        with sites.tolerating(409):
            site.create_secret(name=name)
        site.set_status(secretName=name)


if __name__ == "__main__":
    sites.run(reconcile)
