# Pods of the kinds that people run: name → PodSpec. `main` is merged into a container `main` with
# the image `report`, `metadata` goes to the pod; `restartPolicy` is Never unless stated. Pods are
# compared once they have ended or wait for good, or are Ready if they restart always; with `stays`
# in this phase.

# --- environment: twelve-factor applications, the tutorials of Kubernetes
plain: {}
env-values: {main: {env: [{name: GREETING, value: "Warm greetings to"}, {name: EMPTY}, {name: MARK, value: "a=b $ \"c\" 'd' é"}]}}
env-dependent: {main: {env: [{name: PORT, value: "80"}, {name: URL, value: "http://$(HOST):$(PORT)/$$(PORT)/$(LATER)"}, {name: HOST, value: db}, {name: LATER, value: "$(URL)"}]}}
env-duplicate: {main: {env: [{name: A, value: "1"}, {name: B, value: "$(A)"}, {name: C, value: "2"}]}}
env-service: {main: {env: [{name: API, value: "$(KUBERNETES_SERVICE_HOST):$(CACHE_SERVICE_PORT_REDIS)"}]}}
env-config-key: {main: {env: [{name: COLOUR, valueFrom: {configMapKeyRef: {name: settings, key: colour}}}]}}
env-config-optional: {main: {env: [{name: COLOUR, valueFrom: {configMapKeyRef: {name: absent, key: colour, optional: true}}}, {name: KEY, valueFrom: {configMapKeyRef: {name: settings, key: absent, optional: true}}}]}}
env-secret-key: {main: {env: [{name: PASSWORD, valueFrom: {secretKeyRef: {name: login, key: password}}}, {name: DSN, value: "db://u:$(PASSWORD)@h"}]}}
env-secret-optional: {main: {env: [{name: PASSWORD, valueFrom: {secretKeyRef: {name: absent, key: password, optional: true}}}]}}
env-from-config: {main: {envFrom: [{configMapRef: {name: settings}}]}}
env-from-prefix: {main: {envFrom: [{prefix: APP_, configMapRef: {name: frozen}}, {prefix: DB_, secretRef: {name: login}}], env: [{name: APP_colour, value: overridden}]}}
env-from-optional: {main: {envFrom: [{configMapRef: {name: absent, optional: true}}, {secretRef: {name: absent, optional: true}}]}}
env-two-sources: {main: {envFrom: [{configMapRef: {name: settings}}, {configMapRef: {name: frozen}}]}}
env-missing-config: {main: {env: [{name: COLOUR, valueFrom: {configMapKeyRef: {name: absent, key: colour}}}]}}
env-missing-key: {main: {env: [{name: COLOUR, valueFrom: {secretKeyRef: {name: login, key: absent}}}]}}

# --- what a pod knows about itself: log shippers, JVMs, Tekton, training operators
self-fields:
  metadata: {labels: {app: web, tier.example.com/name: front}, annotations: {build: "42"}}
  main:
    env:
    - {name: NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
    - {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
    - {name: APP, valueFrom: {fieldRef: {fieldPath: "metadata.labels['app']"}}}
    - {name: TIER, valueFrom: {fieldRef: {fieldPath: "metadata.labels['tier.example.com/name']"}}}
    - {name: NO_LABEL, valueFrom: {fieldRef: {fieldPath: "metadata.labels['absent']"}}}
    - {name: BUILD, valueFrom: {fieldRef: {fieldPath: "metadata.annotations['build']"}}}
    - {name: ACCOUNT, valueFrom: {fieldRef: {fieldPath: spec.serviceAccountName}}}
self-uid: {main: {env: [{name: POD_UID, valueFrom: {fieldRef: {fieldPath: metadata.uid}}}]}}
self-addresses: {main: {env: [{name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}, {name: POD_IPS, valueFrom: {fieldRef: {fieldPath: status.podIPs}}}, {name: HOST_IP, valueFrom: {fieldRef: {fieldPath: status.hostIP}}}]}}
self-node: {main: {env: [{name: NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}]}}
self-resources: {main: {resources: {requests: {cpu: 20m, memory: 16Mi}, limits: {cpu: 500m, memory: 64Mi}}, env: [{name: CPU, valueFrom: {resourceFieldRef: {resource: limits.cpu, divisor: 1m}}}, {name: MEMORY, valueFrom: {resourceFieldRef: {resource: requests.memory}}}]}}
self-no-limits: {main: {env: [{name: CPU, valueFrom: {resourceFieldRef: {resource: limits.cpu}}}]}}
self-volume: {metadata: {labels: {app: web, zone: a}, annotations: {build: "42", note: "two\nlines"}}, main: {volumeMounts: [{name: info, mountPath: /etc/info}]}, volumes: [{name: info, downwardAPI: {items: [{path: labels, fieldRef: {fieldPath: metadata.labels}}, {path: deep/annotations, fieldRef: {fieldPath: metadata.annotations}}, {path: name, mode: 256, fieldRef: {fieldPath: metadata.name}}, {path: uid, fieldRef: {fieldPath: metadata.uid}}]}}]}
self-volume-resources: {main: {resources: {limits: {memory: 64Mi}}, volumeMounts: [{name: info, mountPath: /etc/info}]}, volumes: [{name: info, downwardAPI: {items: [{path: memory, resourceFieldRef: {containerName: main, resource: limits.memory, divisor: 1Mi}}]}}]}

# --- commands: batch jobs, scripts
command-only: {main: {command: [report]}}
command-shell: {main: {command: [sh, -c, "report; echo $0 $1", zero, one]}}
arguments-only: {main: {args: [echo, "a  b", "$(GREETING)", "$$(GREETING)"], env: [{name: GREETING, value: hello}]}}
command-multiline: {main: {command: [/bin/bash, -c], args: ["set -e\nreport\nfor i in 1 2 3; do\n  echo $i\ndone\n"]}}
working-folder: {main: {workingDir: /tmp/deep/folder}}
exit-code: {main: {args: [sh, -c, exit 42]}}
exit-signal: {main: {args: [sh, -c, "kill -9 $$"]}}
command-absent: {main: {command: [/no/such/program]}}
terminal: {main: {tty: true, stdin: true, stdinOnce: true, args: ["true"]}}
message-file: {main: {terminationMessagePath: /tmp/message, args: [sh, -c, "echo 'my last words' > /tmp/message; exit 3"]}}
message-logs: {main: {terminationMessagePolicy: FallbackToLogsOnError, command: [sh, -c, "echo out of luck; exit 1"]}}
restart-on-failure: {restartPolicy: OnFailure, main: {args: [sh, -c, "[ -e /once/done ] && exit 0; touch /once/done; exit 1"], volumeMounts: [{name: once, mountPath: /once}]}, volumes: [{name: once, emptyDir: {}}]}
crash-loop: {restartPolicy: Always, main: {command: [sh, -c, exit 7]}}
deadline: {activeDeadlineSeconds: 30, terminationGracePeriodSeconds: 0, main: {args: [sleep, "3600"]}}

# --- several containers: service meshes, Argo, Tekton, log shippers
two-containers: {containers: [{name: second, image: report, env: [{name: A, value: b}]}]}
one-fails: {containers: [{name: second, image: report, args: [sh, -c, exit 1]}]}
shared-folder: {main: {volumeMounts: [{name: shared, mountPath: /pod-data}], args: [sh, -c, "echo hello > /pod-data/index.html"]}, containers: [{name: reader, image: report, volumeMounts: [{name: shared, mountPath: /usr/share/html}], command: [sh, -c, "until [ -s /usr/share/html/index.html ]; do sleep 0.2; done; cat /usr/share/html/index.html"]}], volumes: [{name: shared, emptyDir: {}}]}
init-container: {initContainers: [{name: fetch, image: report, args: [sh, -c, "echo content > /work/index.html"], volumeMounts: [{name: work, mountPath: /work}]}], main: {volumeMounts: [{name: work, mountPath: /work}]}, volumes: [{name: work, emptyDir: {}}]}
init-two: {initContainers: [{name: first, image: report}, {name: second, image: report, command: ["true"]}]}
init-fails: {initContainers: [{name: first, image: report, command: [sh, -c, exit 9]}]}
sidecar: {initContainers: [{name: proxy, image: report, restartPolicy: Always, command: [sleep, "3600"], startupProbe: {exec: {command: ["true"]}, periodSeconds: 1}}], terminationGracePeriodSeconds: 0}
shared-processes: {shareProcessNamespace: true}
container-rules: {main: {restartPolicy: Never, restartPolicyRules: [{action: Restart, exitCodes: {operator: In, values: [42]}}]}}

# --- files: web servers, databases, anything with a configuration
config-volume: {main: {volumeMounts: [{name: config, mountPath: /etc/config}]}, volumes: [{name: config, configMap: {name: settings}}]}
config-items: {main: {volumeMounts: [{name: config, mountPath: /etc/config}]}, volumes: [{name: config, configMap: {name: settings, defaultMode: 288, items: [{key: app.conf, path: nested/app.conf}, {key: colour, path: colour, mode: 448}]}}]}
config-file: {main: {volumeMounts: [{name: config, mountPath: /etc/app.conf, subPath: app.conf, readOnly: true}]}, volumes: [{name: config, configMap: {name: settings}}]}
config-optional: {main: {volumeMounts: [{name: config, mountPath: /etc/config}]}, volumes: [{name: config, configMap: {name: absent, optional: true}}]}
config-empty: {main: {volumeMounts: [{name: config, mountPath: /etc/config}]}, volumes: [{name: config, configMap: {name: empty}}]}
config-script: {main: {command: [/scripts/colour], volumeMounts: [{name: config, mountPath: /scripts}]}, volumes: [{name: config, configMap: {name: settings, defaultMode: 365}}]}
config-missing: {stays: Pending, main: {volumeMounts: [{name: config, mountPath: /etc/config}]}, volumes: [{name: config, configMap: {name: absent}}]}
secret-volume: {main: {volumeMounts: [{name: secret, mountPath: /etc/secret, readOnly: true}]}, volumes: [{name: secret, secret: {secretName: login, defaultMode: 256}}]}
secret-tls: {main: {volumeMounts: [{name: tls, mountPath: /etc/tls, readOnly: true}]}, volumes: [{name: tls, secret: {secretName: certificate, items: [{key: tls.crt, path: server.crt}]}}]}
secret-group: {securityContext: {runAsUser: 1000, runAsGroup: 3000, fsGroup: 2000}, main: {volumeMounts: [{name: secret, mountPath: /etc/secret}]}, volumes: [{name: secret, secret: {secretName: login, defaultMode: 288}}]}
projected: {metadata: {labels: {app: web}}, main: {volumeMounts: [{name: all, mountPath: /all}]}, volumes: [{name: all, projected: {defaultMode: 292, sources: [{secret: {name: login, items: [{key: user, path: login/user}]}}, {configMap: {name: settings, items: [{key: colour, path: config/colour}]}}, {configMap: {name: absent, optional: true}}, {downwardAPI: {items: [{path: labels, fieldRef: {fieldPath: metadata.labels}}]}}]}}]}
projected-token: {serviceAccountName: worker, main: {volumeMounts: [{name: token, mountPath: /var/run/secrets/tokens}]}, volumes: [{name: token, projected: {sources: [{serviceAccountToken: {path: vault, expirationSeconds: 7200, audience: vault}}]}}]}
projected-authority: {main: {volumeMounts: [{name: ca, mountPath: /ca}]}, volumes: [{name: ca, projected: {sources: [{configMap: {name: kube-root-ca.crt}}]}}]}
empty-folder: {main: {args: [sh, -c, "echo a > /cache/a && ls /cache"], volumeMounts: [{name: cache, mountPath: /cache}]}, volumes: [{name: cache, emptyDir: {sizeLimit: 10Mi}}]}
empty-memory: {main: {volumeMounts: [{name: shm, mountPath: /dev/shm}]}, volumes: [{name: shm, emptyDir: {medium: Memory, sizeLimit: 64Mi}}]}
empty-group: {securityContext: {runAsUser: 1000, fsGroup: 2000, fsGroupChangePolicy: OnRootMismatch}, main: {volumeMounts: [{name: data, mountPath: /data}]}, volumes: [{name: data, emptyDir: {}}]}
subpath-expression: {main: {env: [{name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}], args: [sh, -c, "echo a > /logs/a; ls /all"], volumeMounts: [{name: logs, mountPath: /logs, subPathExpr: "$(POD)"}, {name: logs, mountPath: /all}]}, volumes: [{name: logs, emptyDir: {}}]}
host-folder: {main: {volumeMounts: [{name: host, mountPath: /host, readOnly: true, mountPropagation: HostToContainer}]}, volumes: [{name: host, hostPath: {path: /run/shapes, type: DirectoryOrCreate}}]}
host-folder-absent: {stays: Pending, main: {volumeMounts: [{name: host, mountPath: /host}]}, volumes: [{name: host, hostPath: {path: /run/absent, type: Directory}}]}

# --- identity and privileges: hardened charts, node agents
account: {serviceAccountName: worker}
account-token-off: {serviceAccountName: worker, automountServiceAccountToken: false}
account-silent: {serviceAccountName: silent}
account-silent-on: {serviceAccountName: silent, automountServiceAccountToken: true}
user: {securityContext: {runAsUser: 1000, runAsGroup: 3000, supplementalGroups: [4000, 5000]}}
user-of-container: {securityContext: {runAsUser: 1000}, main: {securityContext: {runAsUser: 2000, allowPrivilegeEscalation: false}}}
user-not-root: {securityContext: {runAsNonRoot: true}}
restricted: {securityContext: {runAsNonRoot: true, runAsUser: 65534, seccompProfile: {type: RuntimeDefault}}, main: {securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}}}
capabilities: {main: {securityContext: {capabilities: {add: [NET_ADMIN, SYS_TIME], drop: [CHOWN]}}}}
privileged: {main: {securityContext: {privileged: true}}}
unconfined: {securityContext: {seccompProfile: {type: Unconfined}}, main: {securityContext: {procMount: Default}}}
sysctls: {securityContext: {sysctls: [{name: kernel.shm_rmid_forced, value: "1"}, {name: net.ipv4.ip_unprivileged_port_start, value: "0"}]}}
pull-secret: {imagePullSecrets: [{name: registry}], main: {image: private.example/app, command: ["true"]}}
pull-by-account: {serviceAccountName: puller, main: {image: private.example/app, command: ["true"]}}
pull-denied: {main: {image: private.example/other}}
image-missing: {main: {image: missing.example/app}}
image-never: {main: {image: never.example/app, imagePullPolicy: Never}}
image-invalid: {main: {image: "Not An Image"}}
image-latest: {main: {image: "busybox:latest", imagePullPolicy: Always, command: [cat, /index.html]}}

# --- network: databases, node agents, legacy applications
host-aliases: {hostAliases: [{ip: 127.0.0.1, hostnames: [foo.local, bar.local]}, {ip: 10.1.2.3, hostnames: [foo.remote]}]}
hostname: {hostname: node-a, subdomain: cache}
hostname-full: {hostname: node-b, subdomain: cache, setHostnameAsFQDN: true}
a-very-long-name-of-a-pod-whose-end-tells-it-from-its-siblings-0001: {}
name.with.dots: {}
dns-none: {dnsPolicy: None, dnsConfig: {nameservers: [192.0.2.1], searches: [ns1.example, my.dns.search], options: [{name: ndots, value: "2"}]}}
dns-default: {dnsPolicy: Default}
dns-extended: {dnsConfig: {searches: [corp.example], options: [{name: ndots, value: "1"}]}}
host-network: {hostNetwork: true, dnsPolicy: ClusterFirstWithHostNet}
host-processes: {hostPID: true, hostIPC: true, main: {command: [sh, -c, "cat /proc/1/comm"]}}
no-service-links: {enableServiceLinks: false}
ports: {main: {ports: [{containerPort: 80, name: http}, {containerPort: 53, protocol: UDP}]}}

# --- resources: everything
guaranteed: {main: {resources: {limits: {cpu: 20m, memory: 32Mi}}}}
burstable: {main: {resources: {requests: {cpu: 10m}, limits: {memory: 32Mi, ephemeral-storage: 1Gi}}}}
resize-policy: {main: {resources: {limits: {cpu: 20m, memory: 32Mi}}, resizePolicy: [{resourceName: cpu, restartPolicy: NotRequired}, {resourceName: memory, restartPolicy: RestartContainer}]}}
# containerd reports OOMKilled only if it already watches the new container, and receives the kill
# before the exit (its issue 8893). The shell therefore waits before and after its child runs.
out-of-memory: {main: {resources: {limits: {memory: 32Mi}}, command: [sh, -c, "sleep 10; (a=xxxxxxxxxxxxxxxx; while true; do a=$a$a; done); code=$?; sleep 10; exit $code"]}}
overhead: {runtimeClassName: heavy, main: {resources: {requests: {cpu: 10m}}}}
too-large: {main: {resources: {requests: {cpu: "64"}}}}

# --- scheduling: zones, pools, priorities
node-selector: {nodeSelector: {kubernetes.io/os: linux, kubernetes.io/arch: amd64}}
node-selector-absent: {nodeSelector: {disk: ssd}}
node-affinity: {affinity: {nodeAffinity: {requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/os, operator: In, values: [linux]}, {key: disk, operator: DoesNotExist}]}]}, preferredDuringSchedulingIgnoredDuringExecution: [{weight: 1, preference: {matchExpressions: [{key: zone, operator: In, values: [a]}]}}]}}}
pod-affinity: {metadata: {labels: {app: together}}, affinity: {podAffinity: {requiredDuringSchedulingIgnoredDuringExecution: [{topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: together}}}]}}}
pod-anti-affinity: {metadata: {labels: {app: apart}}, affinity: {podAntiAffinity: {preferredDuringSchedulingIgnoredDuringExecution: [{weight: 100, podAffinityTerm: {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: apart}}}}]}}}
spread: {metadata: {labels: {app: spread}}, topologySpreadConstraints: [{maxSkew: 1, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: ScheduleAnyway, labelSelector: {matchLabels: {app: spread}}}]}
tolerations: {tolerations: [{key: gpu, operator: Exists, effect: NoSchedule}, {key: node.kubernetes.io/not-ready, operator: Exists, effect: NoExecute, tolerationSeconds: 60}]}
tolerate-all: {tolerations: [{operator: Exists}]}
priority: {priorityClassName: urgent}
priority-polite: {priorityClassName: polite}
runtime-class: {runtimeClassName: ordinary}
operating-system: {os: {name: linux}, securityContext: {runAsUser: 0}}
gated: {schedulingGates: [{name: example.com/quota}]}

# --- servers: Deployments, StatefulSets
server: {restartPolicy: Always, main: {image: "nginx:1.29", ports: [{containerPort: 80}], readinessProbe: {httpGet: {path: /, port: 80}, periodSeconds: 1}}}
server-live: {restartPolicy: Always, main: {image: "nginx:1.29", livenessProbe: {tcpSocket: {port: 80}, initialDelaySeconds: 1, periodSeconds: 1}, startupProbe: {httpGet: {path: /index.html, port: 80}, periodSeconds: 1, failureThreshold: 30}}}
server-unready: {stays: Running, restartPolicy: Always, main: {image: "nginx:1.29", readinessProbe: {exec: {command: ["false"]}, periodSeconds: 1}}}
readiness-gate: {stays: Running, restartPolicy: Always, readinessGates: [{conditionType: example.com/ready}], main: {args: [sleep, "3600"]}}
hooks: {restartPolicy: Always, terminationGracePeriodSeconds: 2, main: {args: [sleep, "3600"], lifecycle: {postStart: {exec: {command: [sh, -c, "echo hello > /tmp/message"]}}, preStop: {exec: {command: ["true"]}}}}}
hook-fails: {main: {args: [sleep, "3600"], lifecycle: {postStart: {exec: {command: [sh, -c, "until [ -s /dev/termination-log ]; do sleep 0.1; done; exit 1"]}}}}, terminationGracePeriodSeconds: 0} # after its report: a hook that fails kills the container

# --- mistakes: refused alike
typo-affinity: {affinity: {nodeAffinity: {requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: [{matchExpressions: [{key: zone, operator: Equals, values: [a]}]}]}}}}
typo-spread: {topologySpreadConstraints: [{maxSkew: 0, topologyKey: zone, whenUnsatisfiable: DoNotSchedule}]}
typo-selector: {nodeSelector: {zone: "not a label value!"}}
typo-toleration: {tolerations: [{key: gpu, operator: Exists, value: "yes"}]}
typo-mount: {main: {volumeMounts: [{name: absent, mountPath: /a}]}}
typo-resources: {main: {resources: {requests: {cpu: "2"}, limits: {cpu: "1"}}}}
typo-class: {priorityClassName: absent}
typo-runtime: {runtimeClassName: absent}
typo-account: {serviceAccountName: absent}
