"""Container images on this machine: fetched from registries, kept as an OCI image layout.

references    the grammar of image names                                     (pure)
descriptors   manifests, indexes and configurations as the OCI specifies them (pure)
pulling       from a name to an image in the store; `unfinished_pulls`: what lets it resume
registry      the client of the OCI distribution API; `registry_http`: its requests
layers        a layer's archive -> a folder that overlayfs understands; `overlay` reads such folders
image_store   names -> images, and what belongs to them on disk
mapped_images what `podling image map` says of a name                        (pure)
archives      `docker save` archives and OCI layouts, in and out
"""
