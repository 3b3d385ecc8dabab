"""Generates the keys with which Secrets are encrypted."""

import base64

from podling.aiokit import ids

KEY_BYTES = 32


def new_name() -> str:
    """Return a name that no earlier key had, since a stored value refers to its key by name."""
    return f"key-{ids.random_word(8)}"


def first_file() -> str:
    """Return the EncryptionConfiguration of a new cluster."""
    return f"""apiVersion: apiserver.config.k8s.io/v1
kind: EncryptionConfiguration
resources:
- resources:
  - secrets
  providers:
  - aesgcm:
      keys:
      - name: {new_name()}
        secret: {base64.b64encode(ids.random_bytes(KEY_BYTES)).decode()}
"""
