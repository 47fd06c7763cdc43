"""Clients that report how Services look from a pod. They run as `python -c SOURCE COMMAND JSON`.

The addresses of a Service differ between clusters, so a report names the pods that respond instead.
"""

# ruff: noqa: T201 (the tests read the output)

import json
import socket
import socketserver
import sys
import threading
from concurrent.futures import ThreadPoolExecutor

# This many connections miss one of four backends with a probability of 0.01 %.
ATTEMPTS = 36


class Greeter(socketserver.BaseRequestHandler):
    def handle(self):
        self.request.sendall(f"{socket.gethostname()}:{self.server.server_address[1]}".encode())


def serve(ports):
    for port in ports:
        server = socketserver.ThreadingTCPServer(("", port), Greeter)
        threading.Thread(target=server.serve_forever).start()


def greet(host, port, timeout_s=20):
    """Return the name and the port of the pod that responds, or the kind of the error."""
    try:
        with socket.create_connection((host, port), timeout=timeout_s) as connection:
            return connection.recv(100).decode() or "clean end"
    except OSError as error:
        return type(error).__name__


def list_backends(addresses, port, expected):
    """Return all responses of these addresses. Stop early once `expected` pods have responded."""
    found = set()
    for _ in range(ATTEMPTS):
        found.update(greet(address, port) for address in addresses)
        if len(found) >= expected:
            break
    return sorted(found)


def resolve_with_libc(name):
    try:
        return sorted({each[4][0] for each in socket.getaddrinfo(name, 0, socket.AF_INET)})
    except socket.gaierror:
        return []


def query(name, rdtype):
    """Return the records from dnspython, which ignores /etc/hosts, or the kind of the error."""
    import dns.resolver

    try:
        return list(dns.resolver.resolve(name, rdtype, search=True, lifetime=20))
    except dns.resolver.NoAnswer:
        return []
    except dns.exception.DNSException as error:
        return type(error).__name__


def describe_service(service):
    report, full = {}, f"{service['name']}.{service['namespace']}.svc.cluster.local."
    short = f"{service['name']}.{service['namespace']}"
    for name in service["name"], short, full, *(f"{host}.{short}" for host in service["hosts"]):
        report[f"addresses of {name}"] = len(resolve_with_libc(name))
    for rdtype in "A", "AAAA":
        found = query(short, rdtype)
        report[rdtype] = found if isinstance(found, str) else len(found)
    found = query(short, "CNAME")
    report["CNAME"] = found if isinstance(found, str) else [str(each) for each in found]
    for port in service["ports"]:
        report[f"port {port}"] = list_backends(resolve_with_libc(full), port, service["backends"])
    for name in [full, *(f"_{each}._tcp.{full}" for each in ("a", "b"))] * service["has_srv"]:
        found = query(name, "SRV")
        report[f"SRV {name}"] = found if isinstance(found, str) else sorted(map(follow_srv, found))
    return report


def follow_srv(record):
    """Return the port, the weight, and the pod or Service to which an SRV record leads."""
    target = str(record.target)
    is_pod = target.count(".") > 5
    return record.port, record.weight, greet(target, record.port) if is_pod else target


def describe_services(services):
    with ThreadPoolExecutor(4) as pool:
        return list(pool.map(describe_service, services))


def check_access(destinations):
    """Return for each host and port whether a pod responds."""
    with ThreadPoolExecutor(16) as pool:
        return list(pool.map(lambda each: ":" in greet(*each, timeout_s=5), destinations))


def greet_all(destinations):
    with ThreadPoolExecutor(8) as pool:
        return list(pool.map(lambda each: greet(*each), destinations))


if __name__ == "__main__":
    print(json.dumps(globals()[sys.argv[1]](json.loads(sys.argv[2]))))
