name: Bug report
description: Something fails, or behaves differently than in Kubernetes.
body:
  - type: markdown
    attributes:
      value: >
        Known differences from Kubernetes are listed in `docs/reference/differences.md`.
        Report a vulnerability privately, as `SECURITY.md` describes.
  - type: textarea
    id: steps
    attributes:
      label: What did you do, what happened, and what did you expect?
      description: Include the commands and manifests, or the seed of a simulation or chaos run.
    validations:
      required: true
  - type: textarea
    id: doctor
    attributes:
      label: Version and machine
      description: The output of `podling --version` and `podling doctor`, run as the cluster's user.
      render: text
    validations:
      required: true
  - type: textarea
    id: logs
    attributes:
      label: Status and logs
      description: The output of `podling status` and `podling logs --tail 100`. Remove anything secret.
      render: text
