"""Collectors of spans on loopback. Both keep requests in the JSON form of Protobuf."""

import base64
import concurrent.futures
import dataclasses
import json
import subprocess
import threading
from pathlib import Path
from typing import Any, Callable, Sequence

import grpc
from google.protobuf import descriptor_pb2, descriptor_pool, json_format, message_factory

_ROOT = Path(__file__).resolve().parents[3]
_PACKAGE = "opentelemetry.proto.collector.trace.v1"


@dataclasses.dataclass
class Span:
    name: str
    trace: str  # ids are in hex
    id: str
    parent: str
    begin: int
    end: int
    attributes: dict[str, Any]
    resource: dict[str, Any]
    fields: dict[str, Any]  # all, as they came


def _attributes(owner: dict[str, Any]) -> dict[str, Any]:
    return {pair["key"]: int(value) if kind == "intValue" else value
            for pair in owner.get("attributes", []) for kind, value in pair["value"].items()}


class Collector:
    def __init__(self) -> None:
        self.requests: list[dict[str, Any]] = []

    def spans(self, trace: str | None = None) -> list[Span]:
        """Those of one trace, or all, in the order of their arrival."""
        found = [Span(span["name"], *(base64.b64decode(span.get(name, "")).hex()
                                      for name in ("traceId", "spanId", "parentSpanId")),
                      int(span["startTimeUnixNano"]), int(span["endTimeUnixNano"]),
                      _attributes(span), _attributes(group["resource"]), span)
                 for request in list(self.requests) for group in request["resourceSpans"]
                 for scope in group["scopeSpans"] for span in scope["spans"]]
        return [span for span in found if trace in (None, span.trace)]


class OwnCollector(Collector):
    """Decodes with proto/otlp.proto. `before` gets each call's context, and may end the call; it
    returns how many spans are rejected. `options` are those of gRPC's server."""

    def __init__(self, port: int, tls: grpc.ServerCredentials | None = None,
                 options: Sequence[tuple[str, Any]] = ()) -> None:
        super().__init__()
        self.before: Callable[[grpc.ServicerContext], int | None] = lambda context: 0
        compiled = subprocess.run(
            ["protoc", "-I", _ROOT, "--descriptor_set_out=/dev/stdout", "proto/otlp.proto"],
            stdout=subprocess.PIPE, check=True).stdout
        pool = descriptor_pool.DescriptorPool()
        pool.Add(descriptor_pb2.FileDescriptorSet.FromString(compiled).file[0])
        request, response = (message_factory.MessageFactory(pool).GetPrototype(
            pool.FindMessageTypeByName(f"{_PACKAGE}.ExportTraceService{name}"))
            for name in ("Request", "Response"))

        def export(message: bytes, context: grpc.ServicerContext) -> bytes:
            rejected = self.before(context)
            self.requests.append(json_format.MessageToDict(request.FromString(message)))
            return response(partial_success={"rejected_spans": rejected}).SerializeToString()

        self._server = grpc.server(concurrent.futures.ThreadPoolExecutor(2), [
            grpc.method_handlers_generic_handler(
                f"{_PACKAGE}.TraceService",
                {"Export": grpc.unary_unary_rpc_method_handler(export)})], options=options)
        if tls:
            self._server.add_secure_port(f"127.0.0.1:{port}", tls)
        else:
            self._server.add_insecure_port(f"127.0.0.1:{port}")
        self._server.start()

    def stop(self) -> None:
        self._server.stop(None).wait()


class RealCollector(Collector):
    """Decodes with OpenTelemetry's Go module. Its first use builds it."""

    def __init__(self, port: int) -> None:
        super().__init__()
        program = subprocess.run([_ROOT / "tests/e2e/otlp_collector/build.sh"], check=True,
                                 stdout=subprocess.PIPE, text=True).stdout.strip()
        self._process = subprocess.Popen([program, f"127.0.0.1:{port}"], stdout=subprocess.PIPE)
        assert self._process.stdout.readline() == b"ready\n"
        self._reader = threading.Thread(target=self._read)
        self._reader.start()

    def _read(self) -> None:
        with self._process.stdout as lines:
            for line in lines:
                if line.endswith(b"\n"):
                    self.requests.append(json.loads(line))

    def stop(self) -> None:
        self._process.kill()
        self._process.wait()
        self._reader.join()
