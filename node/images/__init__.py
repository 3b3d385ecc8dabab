"""Container images on this machine: pulled from registries, and stored as an OCI image layout.

references     parses image names (pure)
descriptors    parses OCI manifests, indexes and configurations (pure)
pulling        pulls an image into the store; `unfinished_pulls` lets it resume
registry       the client of the OCI distribution API; `registry_http` sends its requests
image_policy   the registries that are allowed, and the keys that must have signed (pure)
verification   finds an image's cosign signatures in its registry; `signatures` checks them (pure)
origins        who signed a stored image, and which credentials pulled it (pure)
layers         unpacks a layer into a directory for overlayfs; `overlay` reads those
layer_folders  keeps unpacked layers whole across power cuts
image_store    maps names to images (`stored_image`), and manages their files
shared_store   marks the names that machines share; `packed_names` are those of projects (pure)
image_parts    lists an image's layers in either format, and makes their directories
packed_format  the layers of packed code, in pieces (pure); `packed_trees` unpacks them
bytecode       compiles the Python modules of packed code
packed_dates   dates the files of packed projects
mapped_images  the commands that `podling image map` assigns to names (pure)
archives       imports and exports `docker save` archives and OCI layouts
"""
