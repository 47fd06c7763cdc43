"""gRPC and PyMongo, which run in test containers as `python -c SOURCE COMMAND ARGUMENT`."""

# ruff: noqa: T201 (the tests read the output)

import socket
import sys
from concurrent.futures import ThreadPoolExecutor


def serve_grpc(port):
    import grpc

    method = grpc.unary_unary_rpc_method_handler(lambda *_: socket.gethostname().encode())
    handler = grpc.method_handlers_generic_handler("test", {"Name": method})
    server = grpc.server(ThreadPoolExecutor(2), [handler])
    server.add_insecure_port(f"0.0.0.0:{port}")
    server.start()
    server.wait_for_termination()


def call_grpc(address):
    """Print the servers that one channel with round robin and the c-ares resolver reaches."""
    import grpc

    with grpc.insecure_channel(
        f"dns:///{address}", [("grpc.lb_policy_name", "round_robin")]
    ) as link:
        call = link.unary_unary("/test/Name")
        print(*sorted({call(b"", timeout=30, wait_for_ready=True).decode() for _ in range(300)}))


def resolve_mongodb(host):
    from pymongo.uri_parser import parse_uri

    print(sorted(parse_uri(f"mongodb+srv://{host}/")["nodelist"]))


if __name__ == "__main__":
    globals()[sys.argv[1]](sys.argv[2])
