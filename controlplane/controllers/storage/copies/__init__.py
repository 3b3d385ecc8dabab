"""Keeps a copy of each local volume on another machine, and moves volumes between machines.

`kube.objects.volume_state` has the states. All modules but the last three are pure.

disks          what the controller asks of the machines, and their answers
groups         the volumes that are used together, and what is known about them
needs          what pods need of a machine, such as images
destinations   chooses the machine for a copy or a move
steps          the steps that the plan can order
plan           the next step for a group; it leaves moves and recoveries to `moves`
leftovers      which copies and directories a machine no longer needs
caches         finds a group's objects
controller     carries out the steps
sweeper        removes the leftovers

Each write of a record is conditional, and a group's records are written in the order of their
names. So of two leaders that disagree, only one gets past the first.
"""
