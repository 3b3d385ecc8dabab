"""Shares packed and loaded images among a cluster's machines, and collects unused packed ones.

catalogue         the cluster's list of these images (pure); `stored_catalogue` keeps it in the API
settling          enters what a machine offers, and drops what the cluster has removed
keeper            the part of the machine agent that follows the catalogue
transfer          fetches an image from other machines' agents
collection        removes the packed images that no workload names
expected_images   the images that a restored cluster counts on
sharing           what commands call: `publish`, `spread` and `withdraw`

A command only marks a name in its machine's store (`node.images.shared_store`). The agent does the
rest, so nothing is lost if the cluster is down or the command is interrupted.
"""
