"""Decides the roles of a database's servers, one step at a time. Pure.

`primary.decide` and `standby.decide` are the two halves of one machine, whose state is the record
in the PersistentVolume. Each write of it is conditional, so of two rival steps only one succeeds.

                     the server waits, and the standby has caught up
    BUILDING -> FOLLOWING ---------------------------------------> CURRENT --> the new primary
                    ^______________________________________________|   both leases have expired,
                     it is lost; only then the server stops waiting    or the primary has shut down
"""
