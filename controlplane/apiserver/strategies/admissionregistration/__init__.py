"""Admission webhooks and policies (API group admissionregistration.k8s.io)."""
