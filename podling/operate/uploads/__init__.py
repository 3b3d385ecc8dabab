"""Takes in the code of projects through the API, whose requests `cluster.project_api` describes.

routes            decodes the requests, and keeps their work off the API server's event loop
depot             answers them from this machine's files
staging           the blobs that a project is uploading
quota             limits the room that a project takes
naming            the process that checks those, and unpacks the image
retained_volumes  gives a user the deleted volumes of their own project, although they may not read
                  PersistentVolumes
"""
