# These values for the official NATS Helm chart (https://nats-io.github.io/k8s/helm/charts/, version
# 2.14 or later) run three servers on three nodes. Use them together with the TLS settings and
# accounts in ~/.config/mcs/nats/server/values.json, which `mcs nats init` writes.
# docs/installation/nats.md has the installation commands.
config:
  cluster:
    enabled: true
    replicas: 3
    merge:
      # Frequent pings detect a dead connection between servers, which blocks all writes.
      ping_interval: 3s
  jetstream:
    enabled: true
    fileStore:
      # Keep this limit at 75% of the volume's size. When NATS reaches the limit, mcs deletes old
      # events and continues. If the disk fills up first, NATS accepts no writes until it restarts.
      maxSize: 37Gi
      pvc:
        # To estimate the size, see docs/installation/high-availability.md.
        size: 50Gi
        # Set storageClassName to a class whose disks keep synced writes after a power loss.
    merge:
      # By default, NATS syncs every two minutes, so a power failure loses acknowledged events.
      sync_interval: always

container:
  image:
    tag: 2.15.1-alpine
  env:
    # The server collects garbage rarely, which saves CPU time, but always before its memory limit.
    GOMEMLIMIT: 1600MiB
    GOGC: "1000"
  merge:
    resources:
      requests: {cpu: "1", memory: 2Gi}
      limits: {memory: 2Gi}

podTemplate:
  topologySpreadConstraints:
    topology.kubernetes.io/zone:
      maxSkew: 1
      # Use DoNotSchedule if you have three zones.
      whenUnsatisfiable: ScheduleAnyway
  merge:
    spec:
      nodeSelector: {kubernetes.io/os: linux}
      priorityClassName: system-cluster-critical
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  app.kubernetes.io/name: nats
                  app.kubernetes.io/component: nats

podDisruptionBudget:
  enabled: true

# The nats-box pod would mount the Secret that holds the CA certificate. That Secret also contains
# the server's private key, so anyone who can exec into the pod could pose as a NATS server.
natsBox:
  enabled: false

extraResources:
  - apiVersion: networking.k8s.io/v1
    kind: NetworkPolicy
    metadata:
      name: nats
    spec:
      podSelector: &servers
        matchLabels:
          app.kubernetes.io/name: nats
          app.kubernetes.io/component: nats
      policyTypes: [Ingress, Egress]
      # The servers must reach DNS and each other even if the namespace denies traffic by default.
      egress: [{}]
      # The monitoring port stays closed, because it has no authentication.
      ingress:
        - ports: [{port: 4222}]
        - ports: [{port: 6222}]
          from: [{podSelector: *servers}]
  # GKE admits pods of this PriorityClass only in a namespace that has a quota for it.
  - apiVersion: v1
    kind: ResourceQuota
    metadata:
      name: nats-servers
    spec:
      hard: {pods: 1M}
      scopeSelector:
        matchExpressions:
          - {scopeName: PriorityClass, operator: In, values: [system-cluster-critical]}
