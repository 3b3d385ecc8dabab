"""Captures moments of volumes while their pods run, for copies and for backups.

A *moment* is a state that all volumes of a group had at one time, as a power cut could leave them.
A capture sends the `changes` that take a copy from one moment to the next.

journal        names the files that have changed, by inotify
open_files     finds the files that processes could change without the journal
index          what the copy has, once it gets all that was sent
blocks         compares a file with the hashes of its copy's blocks
difference     reads what the journal names in one volume, and sends what differs from the index
moments        repeats that until it has a moment, and decides when to rest and when to pause
writers        finds the pods and processes that use volumes
pausing        stops those processes, so that the kernel resumes them if we die
change_stream  encodes the changes, and buffers them during a pause
"""
