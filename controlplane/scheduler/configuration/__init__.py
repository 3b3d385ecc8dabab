"""Reads a KubeSchedulerConfiguration (kubescheduler.config.k8s.io/v1). Pure.

`schema` has the fields of the file, `extension_points` works out which plugins a profile enables,
`plugin_args` handles their arguments, and `loading` puts it all together.

Source: the Kubernetes document "Scheduler Configuration".
"""
