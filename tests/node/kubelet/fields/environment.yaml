# The ConfigMap c is {a: x, b: ""}, and the Secret s is {p: word}.
environment:
- {container: {}, gives: {}}
- {container: {env: [{name: A}, {name: B, value: b$(A)$(C)}, {name: C, value: c}, {name: C, value: $(C)d}]}, gives: {A: "", B: b$(C), C: cd}}
- {container: {envFrom: [{configMapRef: {name: c}}, {prefix: S_, secretRef: {name: s}}]}, gives: {a: x, b: "", S_p: word}}
- {container: {envFrom: [{configMapRef: {name: c, optional: true}}], env: [{name: b, value: $(a)}, {name: a}]}, gives: {a: "", b: x}}
- {container: {envFrom: [{configMapRef: {name: o, optional: true}}, {secretRef: {name: o, optional: true}}]}, gives: {}}
- {container: {envFrom: [{configMapRef: {name: o, optional: false}}]}, fails: configmap "o" not found}
- {container: {envFrom: [{secretRef: {name: o, optional: false}}]}, fails: secret "o" not found}
- {container: {envFrom: [{secretRef: {name: c}}]}, fails: secret "c" not found}
- {container: {env: [{name: A, valueFrom: {configMapKeyRef: {name: c, key: b}}}]}, gives: {A: ""}}
- {container: {env: [{name: A, valueFrom: {configMapKeyRef: {name: c, key: o, optional: true}}}]}, gives: {}}
- {container: {env: [{name: A, valueFrom: {configMapKeyRef: {name: c, key: o, optional: false}}}]}, fails: couldn't find key o in ConfigMap default/c}
- {container: {env: [{name: A, valueFrom: {secretKeyRef: {name: s, key: p}}}]}, gives: {A: word}}
- {container: {env: [{name: A, valueFrom: {secretKeyRef: {name: o, key: p, optional: true}}}]}, gives: {}}
- {container: {env: [{name: A, valueFrom: {secretKeyRef: {name: o, key: p, optional: false}}}]}, fails: secret "o" not found}
- {container: &file {env: [{name: A, valueFrom: {fileKeyRef: {volumeName: v, path: env, key: K}}}]}, given: {file: "#K='a'\nKK='b'\nK='c d'\n"}, gives: {A: c d}}
- {container: *file, given: {file: K=plain}, gives: {A: plain}}
- {container: {env: [{name: A, valueFrom: {fileKeyRef: {volumeName: v, path: env, key: K, optional: true}}}]}, gives: {}}
- {container: {env: [{name: A, valueFrom: {fileKeyRef: {volumeName: v, path: env, key: K, optional: false}}}]}, fails: key "K" not found in file "env"}
- {container: &account {env: [{name: A, valueFrom: {fieldRef: {apiVersion: v1, fieldPath: spec.serviceAccountName}}}]}, gives: {A: ""}}
- {container: *account, spec: {serviceAccountName: robot}, gives: {A: robot}}
- {container: {env: [{name: A, valueFrom: {fieldRef: {fieldPath: status.podIPs}}}]}, gives: {A: "10.1.0.2,fd00::2"}}
- {container: {env: [{name: A, valueFrom: {fieldRef: {fieldPath: status.hostIPs}}}]}, gives: {A: "10.1.0.1,fd00::1"}}
- {container: {env: [{name: A, valueFrom: {fieldRef: {fieldPath: "metadata.annotations['a']"}}}]}, metadata: {annotations: {a: $$}}, gives: {A: $$}}
- {container: {env: &cpu [{name: A, valueFrom: {resourceFieldRef: {resource: limits.cpu}}}]}, gives: {A: "4"}}
- {container: {env: *cpu, resources: {limits: {cpu: "0"}}}, gives: {A: "4"}}
- {container: {env: *cpu}, spec: {resources: {limits: {cpu: "3"}}}, gives: {A: "3"}}
- {container: {env: *cpu, resources: {limits: {cpu: 1001m}}}, spec: {resources: {limits: {cpu: "3"}}}, gives: {A: "2"}}
- {container: {env: [{name: A, valueFrom: {resourceFieldRef: {resource: limits.hugepages-2Mi, divisor: "0"}}}]}, gives: {A: "0"}}
- container: {env: [{name: A, valueFrom: {resourceFieldRef: {containerName: o, resource: requests.cpu, divisor: 1m}}}]}
  spec: {containers: [{name: o, image: o, resources: {requests: {cpu: 250m}, limits: {cpu: "1"}}}]}
  gives: {A: "250"}
- {container: {env: [{name: A, valueFrom: {resourceFieldRef: {containerName: o, resource: limits.cpu}}}]}, fails: 'variable A: container "o" not found'}
- {container: {env: [{name: A, valueFrom: {resourceFieldRef: {resource: limits}}}]}, fails: "unsupported container resource: limits"}
