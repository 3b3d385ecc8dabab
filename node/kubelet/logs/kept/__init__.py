"""Keeps the logs of projects' pods after the kubelet has deleted them, and reads them.

    keeper    gives each log file of a project's pod a hard link, and answers requests
    shelf     the directory of one project: the names of its files, and what has been dropped
    upkeep    compresses the files that have lost their other name, and drops the oldest
    segments  the format of a compressed file, and the blocks in which both kinds are read
    records   finds the wanted lines in a block (pure)
    reading   merges the blocks in time order

A link needs neither time nor space, so deleting a pod waits for nothing, and a crash at any moment
leaves every line in one of the files.
"""
