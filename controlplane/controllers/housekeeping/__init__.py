"""Controllers of garbage collection, namespaces, pod GC, quota usage and storage migration."""
