"""Compares Podling with the real programs of Kubernetes, by doing the same to both.

`KUBERNETES_PROGRAMS` names the directory of those programs, which `scripts/kubernetes_programs`
installs. The tests run a sample, or everything with `TWIN=all`. To work on a difference, use:

    python -m tests.twin --only REGEX     written scenarios, by name or module
    python -m tests.twin --seeds 7,20-29  generated scenarios; one that differs is shrunk

With `--measure`, it prints the figures of docs/reference/conformance.md.
"""
