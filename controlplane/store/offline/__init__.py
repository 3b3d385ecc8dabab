"""Offline operations on a member's files: inspect, save, restore and recover.

This package has functions on data directories and saved snapshots that return values or raise
`OfflineError` and `DataDirectoryError`, and the text forms of those values. It starts no process,
uses no network and prints nothing. Reading changes nothing and takes no lock, so a running member's
directory can be read.

* `inspection`, `log_inspection`, `snapshot_inspection`: a directory's contents, damaged or not.
* `entry_text`, `inspection_text`: the same as text, and as JSON.
* `saved_snapshot`: the file that `snapshot save` writes, like etcd's: the state, then its SHA-256.
* `restore`: creates the data directory of a new cluster from such a file.
* `force_new_cluster`: makes a cluster of one member after the majority is lost.
"""
