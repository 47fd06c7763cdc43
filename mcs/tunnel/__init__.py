"""The tunnel, which carries encrypted TCP-like connections between clusters through NATS.

    tunnels       `Tunnels`, which opens and accepts connections
    handshake     The key exchange that starts a session between two processes
    tls_steps     The mutual TLS handshake between relays
    session       The connections that share one session
    link          Encryption, ordering and retransmission of a session's frames
    connection    One connection, with its flow control
    messages      The formats that the processes exchange
    limits        The limits for each peer cluster
    splice        Copying between two connections

Decision 0056 explains the design.
"""
