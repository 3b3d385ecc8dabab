"""The kubelet: makes the containers on one node match the pods that are bound to it.

    planning        decides what to do for a pod, and computes its status (pure)
    containers      builds the configuration and environment of containers (pure)
    cri             calls the runtime, follows its events, and caches its state
    volumes         sets up volumes, such as ConfigMaps, Secrets and claims
    csi             registers CSI drivers, and has them mount volumes
    probes          runs readiness, liveness and startup probes
    logs            reads CRI log files
    pods            runs one worker per pod, which observes, plans and acts
    stats           reports resource usage
    eviction        evicts pods under node pressure
    housekeeping    rotates logs and collects unused images
    registration    maintains the Node object and its Lease
    server          serves logs, exec and metrics to the API server
    shutdown        stops pods gracefully when the machine shuts down

`kubelet` wires the parts together; `parts` and `hollow` hold those that a simulation replaces. This
package speaks Kubernetes to the API server and CRI to the runtime. Running containers is the job of
`podling.node.runtime`, which it never imports.
"""
