"""Test doubles for writing your own tests, which need no cluster and do not wait in real time.

    api_server.cluster    `MemoryCluster`, a Kubernetes API server that implements `ports.Cluster`
    kubelet, nodes        Nodes, and kubelets that simulate their pods without containers
    kube_scheduler        A scheduler that binds pods to nodes
    autoscaler            An autoscaler that adds nodes for unschedulable pods
    storage.system        `SimulatedStorage`, which provisions, binds and deletes volumes
    webhook               The real admission webhook of mcs, plugged into `MemoryCluster`
    workflows             A workflow engine that runs steps as pods
    event_log             `MemoryBroker`, whose connections implement `ports.EventLog`
    tcp                   `MemoryTcpNetwork`, which implements `ports.TcpNetwork`
    snapshots             An in-memory snapshot store
    interception          A wrapper that delays, rejects or fails the calls of any port
    virtual_time          An event loop on simulated time, in which hours pass instantly
    nats_server           A real nats-server as a child process

The in-memory servers pass the same contract tests as the real ones (`tests/contracts`).
"""
