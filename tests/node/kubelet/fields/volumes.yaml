# Modes are decimal in a pod (256 is 0400, and 288 is 0440), and octal in the results.
files:
- {volume: {configMap: {name: c}}, gives: {a: 644=x, b: 644=}}
- {volume: {configMap: {name: c, defaultMode: 0}}, gives: {a: 0=x, b: 0=}}
- volume: {configMap: {name: c, defaultMode: 256, items: [{key: a, path: ./d//e}, {key: a, path: f, mode: 0}, {key: b, path: g, mode: 288}]}}
  gives: {d/e: 400=x, f: 0=x, g: 440=}
- {volume: {configMap: {name: o, optional: true}}, gives: {}}
- {volume: {configMap: {name: c, optional: true, items: &some [{key: o, path: o}, {key: a, path: d/..a}]}}, gives: {d/..a: 644=x}}
- {volume: {configMap: {name: c, optional: false, items: *some}}, fails: "configmap references non-existent config key: o"}
- {volume: {configMap: {name: c, items: [{key: a, path: ..data}]}}, fails: path "..data" would leave the volume}
- {volume: {configMap: {name: c, items: [{key: a, path: a/../b}]}}, fails: would leave the volume}
- {volume: {configMap: {name: c, items: [{key: a, path: /a}]}}, fails: would leave the volume}
- {volume: {secret: {secretName: s}}, spec: {securityContext: {runAsUser: 7}}, gives: {p: 644=word}}
- {volume: {secret: {secretName: s, defaultMode: 0}}, gives: {p: 0=word}}
- {volume: {secret: {secretName: s, defaultMode: 256, items: [{key: p, path: q}]}}, gives: {q: 400=word}}
- {volume: {secret: {secretName: o, optional: true, items: *some}}, gives: {}}
- {volume: {secret: {secretName: s, optional: false, items: *some}}, fails: "references non-existent secret key: o"}
- {volume: {downwardAPI: {}}, gives: {}}
- {volume: {downwardAPI: {defaultMode: 0, items: &name [{path: a, fieldRef: {fieldPath: metadata.name}}]}}, gives: {a: 0=web}}
- volume: {downwardAPI: {defaultMode: 256, items: [{path: a, mode: 0, resourceFieldRef: {containerName: app, resource: limits.cpu}}]}}
  container: {resources: {limits: {cpu: "2"}}}
  gives: {a: 0=2}
- {volume: {downwardAPI: {items: [{path: a, resourceFieldRef: {containerName: o, resource: limits.cpu}}]}}, fails: 'item a: container "o" not found'}
- volume: {downwardAPI: {items: [{path: a, mode: 288, fieldRef: {fieldPath: metadata.annotations}}]}}
  metadata: {creationTimestamp: "2026-01-01T00:00:00Z", annotations: {z: "\"\\\n\a\b\f\v\x01\x80é'", a: ""}}
  gives:
    a: |-
      440=a=""
      kubernetes.io/config.seen="2026-01-01T00:00:00Z"
      kubernetes.io/config.source="api"
      z="\"\\\n\a\b\f\v\x01\u0080é'"
- {volume: {projected: {}}, gives: {}}
- {volume: {projected: {sources: []}}, gives: {}}
- {volume: {projected: {defaultMode: 0, sources: [{configMap: {name: c}}, {secret: {name: s}}, {downwardAPI: {}}]}}, gives: {a: 0=x, b: 0=, p: 0=word}}
- {volume: {projected: {defaultMode: 256, sources: [{configMap: {name: c}}, {downwardAPI: {items: *name}}]}}, gives: {a: 400=web, b: 400=}}
- {volume: {projected: {sources: [{configMap: &optional {name: c, optional: true, items: *some}}, {secret: *optional}]}}, gives: {d/..a: 644=x}}
- {volume: {projected: {sources: [{configMap: {name: o, optional: false}}]}}, fails: configmap "o" not found}
- {volume: {projected: {sources: [{secret: {name: o, optional: false}}]}}, fails: secret "o" not found}
- {volume: {projected: {sources: [{serviceAccountToken: {path: t, audience: a, expirationSeconds: 600}}]}}, gives: {t: 644=a/600}}
- {volume: &token {projected: {sources: [{serviceAccountToken: {path: t}}]}}, gives: {t: 644=/3600}}
- {volume: *token, given: {issued: false}, fails: no service account token is available}
- {volume: *token, spec: {securityContext: {fsGroup: 0}}, gives: {t: 600=/3600}}
- {volume: *token, spec: &root {securityContext: {runAsUser: 0}}, gives: {t: 600=/3600 of 0}}
- {volume: *token, spec: *root, container: {securityContext: {runAsUser: 7}}, roles: [main, init, sidecar], gives: {t: 644=/3600}, main: {t: 600=/3600 of 7}}
- {volume: {projected: {sources: [{clusterTrustBundle: {path: t, name: o, optional: true}}]}}, spec: *root, gives: {t: 600= of 0}}
- {volume: &certificate {projected: {sources: [{podCertificate: {signerName: s, keyType: ED25519, credentialBundlePath: b}}]}}, gives: {b: 644=ED25519/s/0}}
- {volume: *certificate, given: {issued: false}, fails: no certificate has been issued by the signer s}
- volume:
    projected:
      sources:
      - podCertificate: {signerName: s, keyType: RSA3072, keyPath: k, certificateChainPath: c, maxExpirationSeconds: 3600, userAnnotations: {a: b}}
  spec: *root
  gives: {k: 600=RSA3072 of 0, c: 600=/s/3600a=b of 0}

bundles:
- {volume: {projected: {sources: [{clusterTrustBundle: {path: t, name: c}}]}}, gives: [c]}
- {volume: {projected: {sources: [{clusterTrustBundle: {path: t, name: o, optional: false}}]}}, fails: ClusterTrustBundle "o" not found}
- {volume: {projected: {sources: [{clusterTrustBundle: {path: t, signerName: x/s}}]}}, fails: of the signer x/s matches the label selector}
- {volume: {projected: {sources: [{clusterTrustBundle: {path: t, signerName: x/s, labelSelector: {}}}]}}, gives: [a, b]}
- {volume: {projected: {sources: [{clusterTrustBundle: {path: t, signerName: x/s, labelSelector: {matchLabels: {is: b}}}}]}}, gives: [b]}

# Host paths are relative to the test's directory.
mounts:
- {volume: {}, mount: {mountPath: v}, container: {}, gives: {host: v/}}
- {volume: &empty {emptyDir: {}}, mount: {readOnly: true, mountPropagation: None}, container: {}, gives: {host: v/, readonly: true}}
- {volume: {emptyDir: {medium: Tape}}, mount: {}, fails: 'MountVolume.SetUp failed for volume "v" : unknown storage medium "Tape"'}
- {volume: *empty, mount: {subPath: a/$(A)}, gives: {host: v/a/$(A)/}}
- {volume: *empty, mount: {subPathExpr: a/$(A)}, gives: {host: v/a/x/}}
- {volume: *empty, mount: {subPathExpr: $(EMPTY)$(O)}, fails: "missing value for EMPTY, O"}
- {volume: *empty, mount: {subPathExpr: /$(A)}, fails: must not be an absolute path}
- {volume: *empty, mount: {subPathExpr: a/$(UP)}, fails: must not contain '..'}
- {volume: *empty, container: &device {volumeDevices: [{name: v, devicePath: /dev/v}]}, fails: volume "v" is not a block device}
- {volume: {configMap: {name: c}}, mount: {}, gives: &read_only {host: v/, readonly: true}}
- {volume: {secret: {secretName: s}}, mount: {}, gives: *read_only}
- {volume: {downwardAPI: {}}, mount: {}, gives: *read_only}
- {volume: {projected: {}}, mount: {}, gives: *read_only}
- {volume: {secret: {secretName: s}}, mount: {}, spec: {resources: {limits: {memory: "4"}}}, gives: *read_only}
- {volume: {secret: {secretName: s}}, mount: {}, spec: &tiny {resources: {limits: {memory: "1"}}}, fails: memory limit of 1 bytes}
- {volume: {secret: {secretName: s}}, mount: {}, container: *tiny, roles: [main], fails: memory limit of 1 bytes}
- {volume: {secret: {secretName: s}}, mount: {}, container: *tiny, roles: [init, sidecar], gives: *read_only}
- {volume: {configMap: {name: c, items: [{key: a, path: a}, {key: a, path: b}]}}, mount: {}, spec: *tiny, gives: *read_only}
- {volume: {image: {reference: i}}, mount: {subPath: a}, gives: {image: i, user_specified_image: i, image_sub_path: a, readonly: true}}
- {volume: {hostPath: {path: file}}, mount: {}, gives: &file {host: file, lasts: file}}
- {volume: {hostPath: {path: a/b}}, mount: {subPath: c}, gives: {host: a/b/c/, lasts: a/b/c}}
- {volume: {hostPath: {path: a/b, type: DirectoryOrCreate}}, mount: {}, gives: {host: a/b/, lasts: a/b}}
- {volume: {hostPath: {path: dir, type: Directory}}, mount: {}, gives: &dir {host: dir/, lasts: dir}}
- {volume: {hostPath: {path: file, type: File}}, mount: {}, gives: *file}
- {volume: {hostPath: {path: a, type: FileOrCreate}}, mount: {}, gives: {host: a, lasts: a}}
- {volume: {hostPath: {path: file, type: FileOrCreate}}, mount: {}, gives: *file}
- {volume: {hostPath: {path: dir, type: FileOrCreate}}, mount: {}, fails: is not a FileOrCreate}
- {volume: {hostPath: {path: a, type: Directory}}, mount: {}, fails: is not a Directory}
- {volume: {hostPath: {path: dir, type: File}}, mount: {}, fails: is not a File}
- {volume: {hostPath: {path: file, type: Socket}}, mount: {}, fails: is not a Socket}
- {volume: {hostPath: {path: file, type: CharDevice}}, mount: {}, fails: is not a CharDevice}
- {volume: {hostPath: {path: file, type: BlockDevice}}, mount: {}, fails: is not a BlockDevice}
- {volume: &claim {persistentVolumeClaim: {claimName: c}}, mount: {}, given: &local {claimed: {capacity: {}, local: {path: dir}}}, gives: *dir}
- {volume: {ephemeral: {volumeClaimTemplate: {spec: {}}}}, mount: {}, given: *local, gives: *dir}
- {volume: {persistentVolumeClaim: {claimName: c, readOnly: true}}, mount: {}, given: *local, gives: &protected {host: dir/, readonly: true}}
- {volume: *claim, mount: {}, given: {claimed: {local: {path: a}}}, fails: does not exist}
- {volume: *claim, mount: {}, given: {claimed: {hostPath: {path: a}}}, gives: {host: a/, lasts: a}}
- {volume: *claim, mount: {}, given: {claimed: {csi: {driver: d}}}, gives: *dir}
- {volume: *claim, mount: {}, given: {claimed: {csi: {driver: d, readOnly: true}}}, gives: *protected}
- {volume: *claim, mount: {}, given: {claimed: {fc: {}}}, fails: PersistentVolumes of type fc are not supported by this node}
- {volume: {fc: {}}, mount: {}, fails: volumes of type fc are not supported by this node}
- {volume: {csi: {driver: d, readOnly: false}}, mount: {}, gives: {host: dir/}}
- {volume: {csi: {driver: d, readOnly: true}}, mount: {}, gives: *protected}
# Setting these up would need root.
- {volume: {nfs: {server: s, path: /e}}, mount: {}, given: {set_up: false}, gives: {host: v, lasts: "nfs:s/e"}}
- {volume: {nfs: {server: s, path: /e, readOnly: true}}, mount: {}, given: {set_up: false}, gives: {host: v, readonly: true}}
- {volume: *empty, mount: {mountPropagation: HostToContainer}, given: {set_up: false}, gives: {host: v, propagation: PROPAGATION_HOST_TO_CONTAINER}}
- {volume: *empty, mount: {mountPropagation: Bidirectional}, given: {set_up: false}, gives: {host: v, propagation: PROPAGATION_BIDIRECTIONAL}}

# Whether the volume is read-only, whether it gets the fsGroup, and why it is refused.
csi:
- {volume: *claim, gives: [false, false, ""]}
- {volume: {persistentVolumeClaim: {claimName: c, readOnly: true}}, gives: [true, false, ""]}
- {volume: {csi: {driver: d, fsType: ""}}, gives: [false, false, ""]}
- {volume: {csi: {driver: d}}, given: {policy: File}, gives: [false, true, ""]}
- {volume: {csi: {driver: d, fsType: ext4, volumeAttributes: {a: b}, nodePublishSecretRef: {name: s}}}, gives: [false, true, ""]}
- {volume: {csi: {driver: d, fsType: ext4}}, given: {policy: None}, gives: [false, false, ""]}
- {volume: {csi: {driver: d, fsType: ext4, readOnly: true}}, gives: [true, false, ""]}
- {volume: {csi: {driver: d}}, container: *device, gives: [false, false, "the volume has volumeMode Filesystem, but is specified in volumeDevices"]}

# 448 is 0700, 504 is 0770, and 1528 is 02770.
modes:
- {spec: {securityContext: {}}, given: {root_mode: 448}, gives: [drwx------, drwx------, -r--------]}
- {spec: {securityContext: {fsGroup: 5}}, given: {root_mode: 1528}, gives: &shared [drwxrws---, drwxrws---, -rw-rw----]}
- {spec: &lazy {securityContext: {fsGroup: 5, fsGroupChangePolicy: OnRootMismatch}}, given: {root_mode: 504}, gives: *shared}
- {spec: *lazy, given: {root_mode: 1528}, gives: [drwxrws---, drwx------, -r--------]}
