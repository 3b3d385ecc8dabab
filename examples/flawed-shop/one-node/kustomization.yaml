# Its pods can run on only one node.
resources: [../correct]
patches:
  - target: {kind: Deployment}
    patch: |
      - {op: add, path: /spec/template/spec/nodeSelector, value: {kubernetes.io/hostname: node-1}}
