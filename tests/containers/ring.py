"""One process of a distributed computation: adds up the squares of all ranks, in a ring.

Like torch.distributed, each knows its rank and their number, and finds the others by the names that
a headless Service gives them.
"""

import os
import socket
import time
from pathlib import Path

PORT = 29500
rank, size = int(os.environ["JOB_COMPLETION_INDEX"]), int(os.environ["WORLD_SIZE"])


def connect(peer):
    """Connect to the process with this rank, once its name resolves and it listens."""
    while True:
        try:
            return socket.create_connection((f"ring-{peer}.ring", PORT), timeout=5)
        except OSError:
            time.sleep(0.2)


with socket.create_server(("", PORT)) as server:
    right = connect((rank + 1) % size)
    left, _ = server.accept()
    value = total = rank * rank
    for _ in range(size - 1):
        right.sendall(value.to_bytes(8, "big"))
        value = int.from_bytes(left.recv(8, socket.MSG_WAITALL), "big")
        total += value
Path("/dev/termination-log").write_text(str(total))
