"""The kubelet's HTTPS API: logs, exec, attach, port-forward and metrics.

For a stream, this package finds the container and the runtime's URL for it. The data on the
connection is between the client and the runtime.
"""
