"""A TCP server and its clients, which run in test containers as `python -c SOURCE COMMAND ...`."""

# ruff: noqa: T201 (the tests read the output)

import hashlib
import os
import socket
import socketserver
import sys
import threading
from pathlib import Path

CHUNK = 64 * 1024


class Echo(socketserver.BaseRequestHandler):
    """A handler that echoes, and sends its host name only after the client has half-closed."""

    def handle(self):
        print("connected", flush=True)
        while data := self.request.recv(CHUNK):
            self.request.sendall(data)
        self.request.sendall(socket.gethostname().encode())


def serve(port):
    socketserver.ThreadingTCPServer(("", int(port)), Echo).serve_forever()


def greet(host, port):
    """Print the name of the server, or the error."""
    try:
        with socket.create_connection((host, int(port)), timeout=20) as connection:
            connection.shutdown(socket.SHUT_WR)
            print(connection.makefile().read() or "clean end")
    except socket.gaierror:
        print("no such name")
    except OSError as error:
        # After a reset, `shutdown` fails with "not connected".
        is_reset = isinstance(error, ConnectionResetError) or "not connected" in str(error)
        print("reset" if is_reset else repr(error))


def hold(host, port, marker):
    """Create a file once connected, and print how the connection ends."""
    with socket.create_connection((host, int(port)), timeout=120) as connection:
        connection.sendall(b"x")
        connection.recv(1)
        Path(marker).touch()
        try:
            print(connection.recv(1) or "clean end")
        except ConnectionResetError:
            print("reset")


def transfer(host, port, marker):
    """Echo random data until a file is deleted, and print the size and both digests."""
    sent, received, size = hashlib.sha256(), hashlib.sha256(), 0
    with socket.create_connection((host, int(port)), timeout=120) as connection:

        def send():
            pause = threading.Event()
            for _ in iter(Path(marker).exists, False):
                data = os.urandom(4 * CHUNK)
                sent.update(data)
                connection.sendall(data)
                # Limit the rate, so that the transfer leaves enough CPU for the clusters.
                pause.wait(0.02)
            connection.shutdown(socket.SHUT_WR)

        connection.sendall(b"x")
        connection.recv(1)
        Path(marker).touch()
        threading.Thread(target=send, daemon=True).start()
        while data := connection.recv(CHUNK):
            received.update(data)
            size += len(data)
    sent.update(b"echo-0")
    print(size, sent.hexdigest(), received.hexdigest())


if __name__ == "__main__":
    globals()[sys.argv[1]](*sys.argv[2:])
