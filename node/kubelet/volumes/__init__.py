"""Sets up the volumes of pods, and fetches the objects that they project.

`volume_files` decides which files a volume has (pure), `object_source` reads and watches ConfigMaps
and Secrets, `pod_tokens` requests tokens, and `claimed_volumes` resolves claims. `volumes` writes
it all to disk, using the table of supported types in `volume_types`.
"""
