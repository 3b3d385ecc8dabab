"""Leases under which a volume's pods run while another machine may take the volume over.

`kube.objects.volume_lease` has the record and the terms.
"""
