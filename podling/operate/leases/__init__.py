"""Leases under which a volume's pods run while another machine may take the volume over.

`kube.objects.volume_lease` has the record and the terms, and `node.lease_files` the files.

interfaces   what the two sides offer to the code that decides on takeovers
held         the holder's side: begins and ends this machine's leases
renewal      renews one of them, and keeps its fence running
verdicts     what a volume's record means for the lease on this machine's disk
grants       the grantor's side
peers        how a holder reaches a grantor
alone        lets the last surviving machine serve
fence        the process that kills a volume's containers when its lease expires
"""
