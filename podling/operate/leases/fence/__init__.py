"""The process that kills a volume's containers when its lease expires, and outlives the agent.

It imports little, because there is one for each lease.

process     follows the deadline
victims     finds the containers' processes
triggers    has the kernel act if the fence cannot
stand_in    renews the lease while no agent runs
"""
