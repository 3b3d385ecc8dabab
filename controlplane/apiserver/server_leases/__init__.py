"""Tracks the live API servers, and publishes them as the endpoints of the Service `kubernetes`.

Each server keeps a leased key in the store (`own_lease`), and reconciles the Service's
EndpointSlices with the keys that exist (`slice_plan`). The Service itself is created by
`bootstrap`. `component_pods` plans the pods that represent the control plane in `kube-system`.

Source: kube-apiserver's lease endpoint reconciler (--endpoint-reconciler-type=lease).
"""
