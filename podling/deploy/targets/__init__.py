"""Connects the commands about a project to a local or remote cluster, through its API.

api_target         the `Target` for a running cluster
stopped            the `Target` for `--dry-run` on a local cluster that is not running
connection         the interface for what differs between a local and a remote cluster
local_connection   the cluster in a directory of this machine
remote_connection  the cluster of a kubeconfig
uploads            sends an image's missing blobs
service_urls       lists the URLs of services without a domain
domain_urls        lists the URLs of domains
"""
