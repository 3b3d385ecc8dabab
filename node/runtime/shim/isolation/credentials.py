"""The credentials that are hidden from containers that run on the node's files."""

import os

CREDENTIALS = tuple(map(os.path.expanduser, (
    "/etc/shadow", "/etc/shadow-", "/etc/ssh", "/etc/ssl/private", "~/.aws", "~/.azure",
    "~/.config/gcloud", "~/.docker", "~/.git-credentials", "~/.gnupg", "~/.kube", "~/.netrc",
    "~/.ssh",
)))  # fmt: skip
