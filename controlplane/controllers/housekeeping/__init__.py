"""Controllers that clean up or count: garbage collection, namespaces, pod GC, quota usage."""
