#!/usr/bin/python3
"""What an open connection costs a member that has nothing to do for it.

Opens connections of each kind and lets them rest. The first half uses up what the server had free;
the growth of its resident memory by the second half is divided by its number. What the kernel keeps
for the sockets is not in it.

  idle_connections.py [--connections 10000] [--tls-connections 2000] [--etcd PATH]

With --etcd it measures another binary than the release build. Prints a Markdown table. Both
processes need as many file descriptors as there are connections (ulimit -n).
"""

import argparse
import os
import resource
import socket
import ssl
import struct
import sys
import tempfile
import time

_HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(os.path.dirname(_HERE), "e2e/harness"))

import certificates  # noqa: E402
import member        # noqa: E402

_HTTP1 = b"GET /version HTTP/1.1\r\nHost: a\r\n\r\n"


def _frame(kind, flags, stream, payload):
    return struct.pack(">I", len(payload))[1:] + bytes([kind, flags]) + \
        struct.pack(">I", stream) + payload


def _field(name, value):
    """A header field spelled out, without a place in the table (RFC 7541 section 6.2.2)."""
    return b"\0" + bytes([len(name)]) + name + bytes([len(value)]) + value


_HTTP2 = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + _frame(4, 0, 0, b"")
# Status of etcd's API, a small unary request.
_CALL = _HTTP2 + _frame(1, 4, 1, b"".join([
    _field(b":method", b"POST"), _field(b":scheme", b"http"), _field(b":authority", b"a"),
    _field(b":path", b"/etcdserverpb.Maintenance/Status"),
    _field(b"content-type", b"application/grpc"), _field(b"te", b"trailers"),
])) + _frame(0, 1, 1, b"\0\0\0\0\0")


def _resident_bytes(process):
    with open(f"/proc/{process.pid}/status", encoding="ascii") as status:
        for line in status:
            if line.startswith("VmRSS:"):
                return int(line.split()[1]) * 1024
    raise AssertionError("no VmRSS")


def _open(port, count, greeting, context=None):
    """Connections that have sent the greeting and read (the beginning of) the answer."""
    made = []
    for _ in range(count):
        connection = socket.create_connection(("127.0.0.1", port), 60)
        if context is not None:
            connection = context.wrap_socket(connection)
        if greeting:
            connection.sendall(greeting)
            connection.recv(4096)
        made.append(connection)
    return made


def _measure(m, port, count, greeting, context=None):
    """Bytes of resident memory for each of `count` connections."""
    held = member.sockets_of(m.process.pid)
    connections = _open(port, count // 2, greeting, context)
    time.sleep(1)
    before = _resident_bytes(m.process)
    connections += _open(port, count // 2, greeting, context)
    time.sleep(1)
    grown = _resident_bytes(m.process) - before
    opened = member.sockets_of(m.process.pid) - held
    assert len(opened) >= len(connections), "the server has closed some"
    for connection in connections:
        connection.close()
    return grown / (count // 2)


def main():
    parser = argparse.ArgumentParser(description=__doc__.split("\n", maxsplit=1)[0])
    parser.add_argument("--connections", type=int, default=10_000)
    parser.add_argument("--tls-connections", type=int, default=2_000)
    parser.add_argument("--etcd", help="another binary to measure instead")
    options = parser.parse_args()
    if min(options.connections, options.tls_connections) < 2:
        parser.error("it takes two connections at least")
    release = os.path.join(_HERE, "../../build/release/cmd/etcdd/etcdd")
    os.environ.setdefault("ETCDD_BINARY", release)
    most = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    with tempfile.TemporaryDirectory() as scratch:
        certificate, key = certificates.Authority(scratch).issue("member")
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname = False
        context.verify_mode = ssl.CERT_NONE
        context.set_alpn_protocols(["h2"])
        rows = [("nothing sent yet", None, False), ("HTTP/1.1, one request done", _HTTP1, False),
                ("HTTP/2, greeted", _HTTP2, False), ("HTTP/2, one gRPC call done", _CALL, False),
                ("TLS, HTTP/2, one gRPC call done", _CALL, True)]
        print("| connection | KiB each |\n|---|---|")
        for name, greeting, tls in rows:
            tls_port = member.free_port()
            with member.Member("--cert-file", certificate, "--key-file", key,
                               program=options.etcd) as m:
                urls = f"http://{m.endpoint},https://127.0.0.1:{tls_port}"
                m.args += ["--listen-client-urls", urls, "--advertise-client-urls", urls]
                m.start()
                count = options.tls_connections if tls else options.connections
                each = _measure(m, tls_port if tls else m.port, count, greeting,
                                context if tls else None)
            print(f"| {name} ({count}) | {each / 1024:.1f} |", flush=True)


if __name__ == "__main__":
    main()
