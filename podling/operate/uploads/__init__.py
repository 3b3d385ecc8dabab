"""Receives the code of projects through the API, whose requests `cluster.project_api` describes.

routes            decodes the requests, and keeps their work off the API server's event loop
upload_service    answers them from this machine's files
staging           keeps the blobs that a project is uploading
naming            verifies those blobs in a subprocess, and unpacks the image
quota             limits the disk space that a project's code takes
retained_volumes  lets a project user restore the project's deleted volumes, although they may not
                  read PersistentVolumes
"""
