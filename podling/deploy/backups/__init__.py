"""The client side of `podling project backup` and `restore`.

saving     downloads a backup into a file
upload     checks a file, uploads it, and has new volumes made from it
restoring  has the project's services switched to those volumes, and back if they fail

`operate.project_backups` is the server side.
"""
