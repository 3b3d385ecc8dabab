# The file of `podling up --config` that is recorded with each release.
version: 1
image-policy: image-policy.yaml
disable: [mesh]
