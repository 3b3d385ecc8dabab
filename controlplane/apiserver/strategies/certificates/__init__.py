"""Certificate requests and trust bundles (API group certificates.k8s.io)."""
