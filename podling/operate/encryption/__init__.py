"""Turns on the encryption of Secrets in a running cluster, and rotates its keys."""
