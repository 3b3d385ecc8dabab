"""Saves the volumes of one project, and makes new volumes from such a backup.

messages      the requests of `podling project backup` and `restore`
archive       the format of the file
placement     finds a project's volumes, and chooses the nodes for restored ones
service       does what the requests ask, in the API server
switches      orders that the claims get the new volumes
machines      reaches the machine that gets a volume, which may be this one
agent_routes  its other side, in the machine agent
saving        the process that gathers the volumes, and compresses them
filling       the process that makes directories from an uploaded file

A restore leaves the present volumes alone. It adds new ones, which count as deleted volumes of the
same claims, and then orders a `kube.objects.volume_switch`.
"""
