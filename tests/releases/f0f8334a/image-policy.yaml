# The image policy of each recorded cluster.
version: 1
rules:
  - {images: docker.io/library, local: true}
  - {images: example.com/loaded}
