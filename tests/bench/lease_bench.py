"""What the benchmarks of leases share: three members of a server, with or without
TLS for clients and peers, and a table with a row for each."""

import argparse
import contextlib
import os
import sys
import tempfile
import threading
import time
from typing import Callable, Iterator, Optional

import grpc

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "../e2e/harness"))

import api           # noqa: E402
import certificates  # noqa: E402
import member        # noqa: E402


class Client(api.Client):
    """With TLS if it has the path of an authority's certificate."""

    def __init__(self, endpoint: str, ca: Optional[str]) -> None:
        self._ca = ca
        super().__init__(endpoint)

    def _open_channel(self, options: list) -> grpc.Channel:
        if self._ca is None:
            return super()._open_channel(options)
        with open(self._ca, "rb") as file:
            trust = grpc.ssl_channel_credentials(file.read())
        return grpc.secure_channel(self._endpoint, trust, options=options)


class Three:
    """A running cluster. members[0] leads at the start; clients[i] is connected to members[i]."""

    def __init__(self, stack: contextlib.ExitStack, program: str, tls: bool) -> None:
        flags, ca = ["--logger", "zap"], None
        if tls:
            authority = certificates.Authority(stack.enter_context(tempfile.TemporaryDirectory()))
            (certificate, key), ca = authority.issue("member"), authority.ca
            flags += ["--cert-file", certificate, "--key-file", key, "--peer-cert-file",
                      certificate, "--peer-key-file", key, "--peer-trusted-ca-file", ca]
        scheme = "https" if tls else "http"
        cluster = stack.enter_context(
            member.Cluster(3, *flags, places=[{"program": program}] * 3, scheme=scheme))
        for m in cluster.members:
            m.client_scheme = scheme
            m.metrics_url = f"http://127.0.0.1:{member.free_port()}"
            m.args += ["--listen-metrics-urls", m.metrics_url]
            m.launch()
        for m in cluster.members:
            m.wait_for_log(m.ready)
        pairs = [(m, stack.enter_context(Client(m.endpoint, ca))) for m in cluster.members]
        for _, client in pairs:
            client.Put(api.PutRequest(key=b"ready"), timeout=20, wait_for_ready=True)
        pairs.sort(key=lambda pair: not leads(pair[1]))
        self.members = [m for m, _ in pairs]
        self.clients = [client for _, client in pairs]


def leads(client: api.Client) -> bool:
    status = client.status()
    return status.leader == status.header.member_id


@contextlib.contextmanager
def writes(client: api.Client, pause: float) -> Iterator[list]:
    """Puts one key again and again. The list gets (seconds, acknowledged) of each put."""
    waits: list = []
    over = threading.Event()

    def run() -> None:
        while not over.wait(pause):
            began = time.monotonic()
            try:
                client.put(b"other", b"v")
                waits.append((time.monotonic() - began, True))
            except grpc.RpcError:
                waits.append((time.monotonic() - began, False))

    thread = threading.Thread(target=run)
    thread.start()
    try:
        yield waits
    finally:
        over.set()
        thread.join()


def new_parser(description: str) -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(description=description,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("servers", nargs="+", metavar="NAME=SERVER")
    parser.add_argument("--tls", choices=["off", "on", "both"], default="both")
    return parser


def print_table(options: argparse.Namespace, columns: list,
                measure: Callable[[Three, argparse.Namespace], list]) -> None:
    print("| server | TLS | " + " | ".join(columns) + " |")
    print("|---" * (len(columns) + 2) + "|", flush=True)
    for tls in ["off", "on"] if options.tls == "both" else [options.tls]:
        for name, program in (server.split("=", 1) for server in options.servers):
            with contextlib.ExitStack() as stack:
                cells = measure(Three(stack, program, tls == "on"), options)
            print("| " + " | ".join([name, tls, *cells]) + " |", flush=True)
