"""An OpenTelemetry collector for tests: an HTTP server that keeps the spans it gets."""

import contextlib
import gzip
import http.server
import threading

from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import ExportTraceServiceRequest

VARIABLE = "OTEL_EXPORTER_OTLP_ENDPOINT"


class Collector(http.server.ThreadingHTTPServer):
    """A collector whose `spans` are (resource attributes, span) pairs in order of arrival."""

    def __init__(self, port=0):
        super().__init__(("127.0.0.1", port), Handler)
        self.spans = []
        self.status = 200
        self.retry_after = ""
        self.asked = 0
        self.url = f"http://127.0.0.1:{self.server_port}"

    def take(self, data):
        request = ExportTraceServiceRequest.FromString(data)
        for resource in request.resource_spans:
            about = attributes(resource.resource)
            self.spans += [(about, span) for scope in resource.scope_spans for span in scope.spans]


class Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        data = self.rfile.read(int(self.headers["Content-Length"]))
        if self.headers.get("Content-Encoding") == "gzip":
            data = gzip.decompress(data)
        if self.path == "/v1/traces" and self.server.status == 200:
            self.server.take(data)
        self.server.asked += 1
        self.send_response(self.server.status)
        if self.server.retry_after:
            self.send_header("Retry-After", self.server.retry_after)
        self.send_header("Content-Length", "0")
        self.end_headers()

    def log_message(self, *_):
        pass


@contextlib.contextmanager
def collecting(port=0):
    """A running collector."""
    with Collector(port) as collector:
        thread = threading.Thread(target=collector.serve_forever, args=(0.01,))
        thread.start()
        try:
            yield collector
        finally:
            collector.shutdown()
            thread.join()


def attributes(owner):
    """Return the attributes of a resource, a span or an event."""
    return {
        each.key: getattr(each.value, each.value.WhichOneof("value")) for each in owner.attributes
    }
