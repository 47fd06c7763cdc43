"""An in-memory NATS server with the JetStream features that the real NATS adapter uses."""
