apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: sites.example.podling.dev}
spec:
  group: example.podling.dev
  scope: Namespaced
  names: {kind: Site, plural: sites}
  versions:
    - name: v1
      served: true
      storage: true
      subresources: {status: {}}
      schema:
        openAPIV3Schema:
          type: object
          properties:
            spec:
              type: object
              required: [host]
              properties:
                host: {type: string}
            status:
              type: object
              properties:
                secretName: {type: string}
                lastReconciled: {type: string}
---
apiVersion: v1
kind: Namespace
metadata: {name: gateway}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: site-operator, namespace: default}
---
# This grants far too much. The last test in test_faults.py derives what is really needed.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: site-operator}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: cluster-admin}
subjects:
  - {kind: ServiceAccount, name: site-operator, namespace: default}
