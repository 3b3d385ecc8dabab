"""Starts volumes from their copies when their machine is lost, if the user has ordered that.

`kube.objects.standing_orders` has the record.

decisions   when a lease begins and ends, and when its grantor takes over
keeper      carries that out, in the agent of each machine with a replica
"""
