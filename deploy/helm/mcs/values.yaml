# `make chart` writes this file from the options of mcs.

# Container image of mcs, built from the Dockerfile. Prefer a digest: REGISTRY/mcs@sha256:…
image: mcs:0.1.0

# URLs at which the pods reach the NATS servers.
nats: tls://nats.mcs-nats:4222

# Secret in the namespace of mcs with the key HTTPS_PROXY, and optionally NO_PROXY, or '' for none.
# The pods use that proxy if they cannot reach NATS directly.
proxySecret: ''

# Domain prefix of annotations and labels.
domain: multicluster.admiralty.io

# Add a ServiceMonitor for Prometheus Operator.
serviceMonitor: false

# Omit the NetworkPolicy rules that allow all outgoing connections of mcs, because your own policies
# allow the necessary connections.
foreignEgressPolicy: false

# Add a PrometheusRule with the alerts of mcs.
alerts: false

# Add a ConfigMap with the dashboard, which Grafana's sidecar loads.
dashboard: false

# Pod spec fields for all mcs pods: affinity, imagePullSecrets, nodeSelector, priorityClassName,
# tolerations, topologySpreadConstraints.
pod: {}

# The agent. Enable it in every cluster.
agent:
  enabled: true
  # The cluster's name in the federation.
  cluster: ''
  # Let cert-manager manage the webhook certificate. You must create a Certificate named mcs-
  # webhook.
  foreignCertificate: false
  # Do not run elected pods as ordinary pods while mcs is unavailable. Instead, new elected pods are
  # rejected while the agent is down, and wait while NATS or the scheduler is down.
  refuseWhileAway: false
  # Add a NetworkPolicy that lets only these addresses reach the webhooks. May be repeated.
  apiServer: []
  # Namespace to share with all clusters of the federation. It accepts their pods and `kubectl
  # exec`, and its remote pods keep their Services and ServiceAccounts. This also deploys the relay.
  # May be repeated.
  shareNamespace: []
  # Share of this cluster's nodes that can be reserved for pods that have waited too long. 0
  # disables reservations in this cluster.
  reservablePercent: 100
  # Group whose users may run `kubectl mcs` for the pods that they can list. May be repeated.
  # Default: system:authenticated, which some clusters forbid.
  queryGroup: []
  # Omit the admission policy mcs-guest-volumes, which GKE Autopilot rejects. Other clusters can
  # then use only the StorageClasses that you label for them.
  skipVolumePolicy: false
  # Namespaces in which to enable mcs, and to accept pods from all clusters.
  openNamespace: []
  # Let other clusters store the volumes of the namespaces in shareNamespace and openNamespace, and
  # offer all StorageClasses to them. With Helm, set this value in an upgrade, because the
  # TenancyPolicy needs the CRD of the release.
  shareStorage: false
  # Roles of this cluster. Elected pods are created in a source, and run in a target.
  roles: [source, target]
  # Labels of this cluster, such as {country: de, price: 3}. Pods select clusters by label in the
  # same way as they select nodes. Set a label to null to remove it.
  clusterLabels: {}
  # Node pools that an autoscaler can scale up, by name, such as {a100: [8xnvidia.com/gpu, 96cpu,
  # 1Ti, max=8]}. Each pool is a list or a comma-separated string of the parts that `mcs agent
  # --pool` accepts. Set a pool to null to remove it.
  nodePools: {}
  # Secret with the NATS credentials that `mcs nats` created, or '' for none.
  natsSecret: mcs-agent-nats
  # Number of replicas. One replica is active, and the others are on standby.
  replicas: 2
  resources:
    requests: {cpu: 100m, memory: 128Mi}
    limits: {memory: 1Gi}
  # Other options of `mcs agent`.
  options: {}
    # Signer from which the agent requests the certificate for --node-address, or 'none' for a self-
    # signed certificate. Default: the signer that the cluster's platform uses for kubelets.
    # nodeCertificateSigner: ''
    # Serving certificate (PEM) for --node-address. Default: request it from the cluster.
    # nodeCertificate: ''
    # Private key for --node-certificate.
    # nodeKey: ''
    # Target clusters whose pod network is reachable from this cluster, such as c2 or '*'. Pods that
    # run in these clusters show their real IP addresses, and Services send traffic directly to
    # those addresses. May be repeated.
    # joinedNetwork: []
    # DNS domain of this cluster's Services. Default: the domain in /etc/resolv.conf if the agent
    # runs in a pod, and otherwise cluster.local.
    # clusterDomain: ''
    # Longest interval between renewals of the ServiceAccount tokens that delegates in this cluster
    # get from their source. A token is always renewed at half of its lifetime. Accepts a unit, as
    # in 5m. Minimum: 1s.
    # tokenRenewal: 1800.0
    # List of values for `--pool`. Prefer `agent.nodePools`, which overrides entries of the same
    # name.
    # pool: []
    # List of values for `--label`. Prefer `agent.clusterLabels`, which overrides entries of the
    # same name.
    # label: []
    # Interval between heartbeats. Keep it well below the scheduler's --lost-after. Accepts a unit,
    # as in 5m. Minimum: 0.1s.
    # heartbeat: 5.0
    # Maximum data that the pods of one namespace may add to the event log per hour. The default is
    # enough for about 80,000 small pods. 0 disables the limit.
    # logBudget: 256
    # Minimum level of log lines.
    # logLevel: info

# The relay, which connects pods to Services in other clusters. Enable it with the agent.
relay:
  enabled: false
  # How long a stopping replica keeps its connections open. Default: 30.
  terminationGracePeriodSeconds: null
  # Number of replicas. All replicas carry connections.
  replicas: 2
  resources:
    requests: {cpu: 100m, memory: 128Mi}
    limits: {memory: 512Mi}
  # Other options of `mcs relay`.
  options: {}
    # IP address of this cluster's DNS server, which resolves all names of remote pods except those
    # of open Services. Can be repeated. Default: the servers in /etc/resolv.conf.
    # clusterDns: []
    # Maximum number of connections that each relay replica accepts from another cluster, and that
    # it opens to another cluster. Repeat the option to set limits for single clusters. Default:
    # 2560.
    # peerConnections: []
    # Maximum bandwidth between each relay replica and another cluster, in MiB per second for each
    # direction. Repeat the option to set limits for single clusters. Default: 64.
    # peerBandwidth: []
    # Minimum level of log lines.
    # logLevel: info

# The scheduler. Enable it in one cluster that can reach NATS.
scheduler:
  enabled: false
  # The scheduling policy, which applies to the whole federation.
  policy: {}
    # How to choose among the clusters in which a pod fits: auto, most-replicas, binpack, spread,
    # cheapest, prefer-home, prefer:CLUSTER,CLUSTER,… or a weighted sum such as 2*most-
    # replicas+spread. auto packs pods with accelerators, and uses most-replicas for other pods.
    # score: auto
    # Time after which a waiting pod or gang reserves nodes, so that smaller pods cannot keep it
    # waiting. 0 disables reservations. Accepts a unit, as in 5m.
    # reserveAfter: 1800
    # Time without a heartbeat after which a cluster is considered lost. Accepts a unit, as in 5m.
    # Minimum: 10s.
    # lostAfter: 40
    # Time after which a pod that has not started is retried in another cluster. Accepts a unit, as
    # in 5m. Minimum: 1s.
    # stuckAfter: 30
    # Time after which a pod group that runs only in part restarts in a cluster where it fits. 0
    # disables restarts. Accepts a unit, as in 5m.
    # restartAfter: 45
    # Time that a pod which fits nowhere waits for free capacity before a cluster scales up for it.
    # Accepts a unit, as in 5m.
    # growAfter: 0
    # Time that a pod waits for a new node before it is retried in another cluster. Accepts a unit,
    # as in 5m. Minimum: 1s.
    # growWithin: 600
    # Initial back-off before a pod is retried in a cluster that rejected it. Accepts a unit, as in
    # 5m. Minimum: 1s.
    # backoff: 10
    # Maximum back-off before a pod is retried in a cluster that rejected it. Accepts a unit, as in
    # 5m. Minimum: 1s.
    # backoffMax: 300
    # Give freed capacity to the team with the smallest share for its weight, instead of ordering
    # all pods by priority and age. Default: on in a new federation, and otherwise unchanged.
    # fairSharing: null
    # Weights for fair sharing, by source or by namespace within its source, such as {prod-a: 3,
    # prod-a/ml: 2}. Up to 500 teams can have a weight from 1 (the default) to 10000.
    # weights: {}
  # Secret with the NATS credentials that `mcs nats` created, or '' for none.
  natsSecret: mcs-scheduler-nats
  # Number of replicas. One replica is active, and the others are on standby.
  replicas: 2
  resources:
    requests: {cpu: 100m, memory: 128Mi}
    limits: {memory: 512Mi}
  # Other options of `mcs scheduler`.
  options: {}
    # Minimum level of log lines.
    # logLevel: info
    # Prefer `scheduler.policy.score`, which overrides it.
    # score: auto
    # Prefer `scheduler.policy.reserveAfter`, which overrides it.
    # reserveAfter: 1800
    # Prefer `scheduler.policy.lostAfter`, which overrides it.
    # lostAfter: 40
    # Prefer `scheduler.policy.stuckAfter`, which overrides it.
    # stuckAfter: 30
    # Prefer `scheduler.policy.restartAfter`, which overrides it.
    # restartAfter: 45
    # Prefer `scheduler.policy.growAfter`, which overrides it.
    # growAfter: 0
    # Prefer `scheduler.policy.growWithin`, which overrides it.
    # growWithin: 600
    # Prefer `scheduler.policy.backoff`, which overrides it.
    # backoff: 10
    # Prefer `scheduler.policy.backoffMax`, which overrides it.
    # backoffMax: 300
    # Interval between snapshots of the state, which speed up restarts. 0 disables snapshots and the
    # deletion of old events. Accepts a unit, as in 5m.
    # snapshotEvery: 300
    # Minimum time for which NATS retains events. To keep them longer, use `mcs export`. Accepts a
    # unit, as in 7d. Minimum: 1h.
    # keep: 48.0
    # Size limit for the event log. Above 80% of the limit, the retention time is reduced. 0
    # disables the limit.
    # logLimit: 0
    # Keep writing this event schema after an upgrade, so that you can roll back to the release that
    # uses it. `mcs version` shows the active schema. 0 activates the newest schema.
    # holdSchema: 0

# The query server, which answers `kubectl mcs`. It is installed with the scheduler.
queryServer:
  # Number of replicas. Each replica computes every answer. 0 turns the query server off.
  replicas: 1
  resources:
    requests: {cpu: 100m, memory: 128Mi}
    limits: {memory: 1Gi}
  # Other options of `mcs query-server`.
  options: {}
    # Minimum level of log lines.
    # logLevel: info

# The web UI. Enable it in one cluster that can reach NATS.
ui:
  enabled: false
  # Secret with the NATS credentials that `mcs nats` created, or '' for none.
  natsSecret: mcs-ui-nats
  resources:
    requests: {cpu: 100m, memory: 128Mi}
    limits: {memory: 1Gi}
  # Other options of `mcs ui`.
  options: {}
    # Address on which to serve the web UI. There is no login, so anyone who can reach this address
    # can read the event log.
    # listen: 127.0.0.1:8440
    # Minimum level of log lines.
    # logLevel: info

# A single NATS server behind a load balancer, in the namespace mcs-nats.
natsServer:
  enabled: false
  # Container image of nats-server.
  image: nats:2.15.1
  # Port of the Service. Use 443 if firewalls allow no other port.
  port: 4222
  # Omit the user and group IDs, which OpenShift assigns itself.
  openshift: false
  resources:
    requests: {cpu: 100m, memory: 128Mi}
    limits: {memory: 512Mi}
  # The same fields as in `pod`, for the pod of nats-server.
  pod: {}
