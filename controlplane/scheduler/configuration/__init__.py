"""Reads a KubeSchedulerConfiguration (kubescheduler.config.k8s.io/v1). Pure.

`schema` has the fields of the file, `extension_points` works out which plug-ins a profile enables,
`plugin_args` what they are constructed with, and `loading` puts it together.
Source: the Kubernetes document "Scheduler Configuration".
"""
