apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: serviceinstances.broker.example.com
spec:
  group: broker.example.com
  scope: Namespaced
  names: {kind: ServiceInstance, plural: serviceinstances}
  versions:
  - name: v1
    served: true
    storage: true
    subresources: {status: {}}
    additionalPrinterColumns:
    - {name: Service, type: string, jsonPath: .spec.service}
    - {name: Plan, type: string, jsonPath: .spec.plan}
    - {name: Phase, type: string, jsonPath: .status.phase}
    - {name: Message, type: string, jsonPath: .status.message}
    schema:
      openAPIV3Schema:
        type: object
        required: [spec]
        properties:
          spec:
            type: object
            required: [service, plan]
            x-kubernetes-validations:
            - {rule: self == oldSelf, message: an instance cannot be changed}
            properties:
              service: {type: string, description: A name from the broker's catalog.}
              plan: {type: string, description: The name of one of the service's plans.}
              parameters: {type: object, x-kubernetes-preserve-unknown-fields: true}
          status: {type: object, x-kubernetes-preserve-unknown-fields: true}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: servicebindings.broker.example.com
spec:
  group: broker.example.com
  scope: Namespaced
  names: {kind: ServiceBinding, plural: servicebindings}
  versions:
  - name: v1
    served: true
    storage: true
    subresources: {status: {}}
    additionalPrinterColumns:
    - {name: Instance, type: string, jsonPath: .spec.instance}
    - {name: Phase, type: string, jsonPath: .status.phase}
    - {name: Message, type: string, jsonPath: .status.message}
    schema:
      openAPIV3Schema:
        description: Credentials for an instance, which appear in a Secret of the same name.
        type: object
        required: [spec]
        properties:
          spec:
            type: object
            required: [instance]
            x-kubernetes-validations:
            - {rule: self == oldSelf, message: a binding cannot be changed}
            properties:
              instance:
                type: string
                pattern: ^[a-z0-9][a-z0-9.-]*$
                description: The name of a ServiceInstance in this namespace.
              parameters: {type: object, x-kubernetes-preserve-unknown-fields: true}
          status: {type: object, x-kubernetes-preserve-unknown-fields: true}
