# It stops listening at once, while other nodes still send it connections.
resources: [../correct]
patches:
  - target: {kind: Deployment}
    patch: |
      - {op: remove, path: /spec/template/spec/containers/0/lifecycle}
