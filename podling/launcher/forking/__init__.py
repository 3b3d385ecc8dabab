"""The fork server, which starts a cluster's processes, and the locks and sockets they inherit."""
