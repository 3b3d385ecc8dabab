"""Keeps a copy of each local volume on another machine, and moves volumes between machines.

`kube.objects.volume_state` defines the states of a volume, and the record in which its
PersistentVolume stores them. Volumes that share pods form a group, and are handled together. In the
list below, all modules but the last three are pure.

disks          what the controller asks of the machines, and their answers
groups         the volumes that are used together, and what is known about them
needs          what pods need of a machine, such as images
destinations   chooses the machine for a copy or a move
steps          the steps that the plan can order
plan           the next step for a group; it leaves moves and recoveries to `moves`
routine        when to request a copy, and what to record about one that follows its volume
databases      what is left to the agents if a volume has a standby, and when that is removed
leftovers      which copies and directories a machine no longer needs
caches         finds a group's objects
controller     carries out the steps
sweeper        removes the leftovers

A volume's record is only updated if it has not changed since it was read, and a group's records are
updated in the order of their names. So if two leaders disagree, one of them fails at the first
volume, and changes nothing.
"""
