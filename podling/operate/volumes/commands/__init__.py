"""Implements the `podling volume` commands, which work by reading and annotating PersistentVolumes.
All calls block.

records     finds volumes, writes requests into their records, and waits for the controller
reports     asks the machines for the ages of copies and the sizes of volumes
moves       `podling volume move`
recoveries  `podling volume recover`
leaving     the volumes of a machine that is being removed
listing     `podling volume list`
survey      gathers what `podling status` needs
"""
