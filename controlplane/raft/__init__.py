"""Raft consensus as a state machine without I/O.

It takes ticks, messages and proposals (commands and membership changes), and returns what to
persist, send and apply. It imports no clock, rng, socket, disk or event loop: the rng comes in
through the constructor, time is a count of ticks, and all output comes out as one value, a `Ready`.

The driver must do the following (`rawnode.Ready` has the details):

1. Send `ready.messages` immediately.
2. Write `ready.snapshot`, then `ready.entries` and `ready.hard_state`, in the order in which the
   Readies came. When that is on disk, send `ready.messages_after_persist` and call
   `persisted(ready.number)`. Later Readies may be taken and sent meanwhile, so that a leader
   replicates while it writes.
3. Restore `ready.snapshot` into the state machine, then apply `ready.committed`.
4. Call `advance(ready)`, and repeat until `ready()` is None.

    while (ready := node.ready()) is not None:
        transport.send(ready.messages)
        disk.write(ready, then=lambda: persisted(ready))
        for entry in ready.committed:
            state_machine.apply(entry)
        node.advance(ready)

"Raft paper" means "In Search of an Understandable Consensus Algorithm (Extended Version)", and
"thesis" means "Consensus: Bridging Theory and Practice", both by D. Ongaro.
"""
