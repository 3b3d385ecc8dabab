"""Reaches a cluster for a project's commands. Wherever it runs, they use its API alone.

api_target     the `Target`
uploads        sends an image's missing blobs
way_in         what differs between the following two
this_machine   the cluster in a directory of this machine
elsewhere      the cluster of a kubeconfig
stopped        stands in for the API while manifests are made for a cluster that does not run
reached_at     the lines that say where a project is reached
"""
