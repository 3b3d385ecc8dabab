- kind: Role
  metadata: {name: rich}
  rules: [{apiGroups: [apps], resources: [deployments], resourceNames: [web], verbs: [get]}]
- kind: ClusterRole
  metadata: {name: rich}
  rules: [{nonResourceURLs: [/metrics], verbs: [get]}]
  aggregationRule: {clusterRoleSelectors: [*selector]}
- kind: RoleBinding
  metadata: {name: rich}
  roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: rich}
  subjects: [{kind: ServiceAccount, name: web}, {apiGroup: rbac.authorization.k8s.io, kind: User, name: a}]
- kind: ClusterRoleBinding
  metadata: {name: rich}
  roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: rich}
  subjects: [{kind: ServiceAccount, name: web, namespace: web}, {kind: Group, name: team}]
- kind: ValidatingWebhookConfiguration
  metadata: {name: rich}
  webhooks:
    - name: check.example.com
      admissionReviewVersions: [v1]
      sideEffects: None
      timeoutSeconds: 5
      clientConfig: {caBundle: AAEC, service: {namespace: web, name: web, path: /check, port: 8443}}
      namespaceSelector: *expressions
      matchConditions: [{name: never, expression: "false"}]
      rules: &rules
        - apiGroups: [none.example.com]
          apiVersions: [v1]
          operations: [CREATE, UPDATE]
          resources: [nothings, nothings/status]
          scope: Namespaced
- kind: MutatingWebhookConfiguration
  metadata: {name: rich}
  webhooks:
    - name: change.example.com
      admissionReviewVersions: [v1, v1beta1]
      sideEffects: NoneOnDryRun
      clientConfig: {url: "https://hook.invalid/change"}
      objectSelector: *selector
      rules: *rules
- kind: ValidatingAdmissionPolicy
  metadata: {name: rich}
  spec:
    paramKind: {apiVersion: v1, kind: ConfigMap}
    matchConstraints: {resourceRules: *rules}
    variables: [{name: limit, expression: "5"}]
    validations: [{expression: variables.limit > 1, message: text, messageExpression: "'a'", reason: Invalid}]
    auditAnnotations: [{key: seen, valueExpression: "'a'"}]
- kind: ValidatingAdmissionPolicyBinding
  metadata: {name: rich}
  spec:
    policyName: absent
    validationActions: [Deny, Audit]
    paramRef: {name: web, namespace: web, parameterNotFoundAction: Deny}
    matchResources: {objectSelector: *selector}
- kind: CustomResourceDefinition
  metadata: {name: widgets.example.com}
  spec:
    group: example.com
    scope: Namespaced
    names: {plural: widgets, singular: widget, kind: Widget, shortNames: [wd], categories: [all]}
    conversion: {strategy: None}
    versions:
      - name: v1
        served: true
        storage: true
        additionalPrinterColumns: [{name: Size, type: integer, format: int32, jsonPath: .spec.size}]
        selectableFields: [{jsonPath: .spec.mode}]
        subresources:
          status: {}
          scale: {specReplicasPath: .spec.size, statusReplicasPath: .status.size}
        schema:
          openAPIV3Schema:
            type: object
            properties:
              spec:
                type: object
                required: [size]
                x-kubernetes-validations:
                  - {rule: self.size < 9, message: text, fieldPath: .size, reason: FieldValueInvalid}
                properties:
                  size: {type: integer, format: int32, minimum: 1, default: 1}
                  mode: {type: string, enum: [fast], pattern: "^f", maxLength: 9}
                  port: {x-kubernetes-int-or-string: true}
                  tags: {type: object, additionalProperties: {type: string}}
                  parts:
                    type: array
                    x-kubernetes-list-type: map
                    x-kubernetes-list-map-keys: [name]
                    items: {type: object, required: [name], properties: {name: {type: string}}}
- kind: CustomResourceDefinition
  metadata: {name: gadgets.example.com}
  spec:
    group: example.com
    scope: Cluster
    names: {plural: gadgets, kind: Gadget, listKind: Gadgets}
    conversion:
      strategy: Webhook
      webhook: {conversionReviewVersions: [v1], clientConfig: {service: {namespace: a, name: a, path: /a}}}
    versions:
      - name: v1
        served: true
        storage: true
        schema:
          openAPIV3Schema:
            type: object
            properties:
              inner: {type: object, x-kubernetes-embedded-resource: true, x-kubernetes-preserve-unknown-fields: true}
              names: {type: array, x-kubernetes-list-type: set, items: {type: string}}
              size: {type: number, nullable: true, oneOf: [{minimum: 1}]}
      - name: v2
        served: false
        storage: false
        deprecated: true
        deprecationWarning: text
        schema: {openAPIV3Schema: {type: object}}
- kind: ValidatingAdmissionPolicyBinding
  metadata: {name: selecting}
  spec:
    policyName: absent
    validationActions: [Warn]
    paramRef: {selector: *selector, parameterNotFoundAction: Allow}
    matchResources:
      excludeResourceRules: [{apiGroups: ["*"], apiVersions: ["*"], operations: ["*"], resources: ["*"], resourceNames: [a]}]
- kind: APIService
  metadata: {name: v1.absent.example.com}
  spec:
    group: absent.example.com
    version: v1
    groupPriorityMinimum: 5
    versionPriority: 5
    insecureSkipTLSVerify: true
    service: {namespace: a, name: a}
