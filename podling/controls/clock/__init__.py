"""Advancing a cluster's time, and waiting until it is idle.

A process starts with only `wiring` and `names`. `control` serves the HTTP paths; `stepping` takes
the steps, each of which every process carries out as a `member`, remote ones through `sockets`.

The time is real time plus an offset, which rises from one timer to the next. A faster event loop
would expire every lease and request, and a single jump would skip schedules. Timers fire only after
every process has the new offset, so that no effect is stamped earlier than its cause. The offset is
in a file, because nodes need it before an API server runs.

* A controller that polls must mark its `RequeueAfter` with `repeats=True`, or an advance takes a
  step for every poll.
* The test for idleness assumes that an event that was sent has arrived. That holds only on one
  machine, and not while a link is delayed or cut.
* Every run of a CronJob really happens, because an operator under test must see those Jobs.
* The store's leases run in real time, so outdated Events are deleted separately.
"""
