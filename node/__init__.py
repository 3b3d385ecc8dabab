"""The components of a node: the `kubelet`, and the `runtime` that runs pods as processes.

The two communicate only through CRI, and never import each other. `runtime` knows nothing of
Kubernetes. `images` pulls and stores container images, and `network` provides pod addresses and
connectivity. `hollow` runs kubelets on a runtime that only pretends to run containers. The modules
beside these packages hold what they share, and `cripb` and `csipb` are generated.
"""
