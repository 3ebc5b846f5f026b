"""Random HTTP requests to etcd 3.7 and etcdd: the same status, headers and body?

    http_differential.py --etcd $(tests/bench/etcd37.sh) --etcdd BINARY [--seed 7] [--requests 3000]

Both get the same requests in the same order, over HTTP/1.1 byte by byte as http_requests.py makes
them, or with --http2 by way of curl. What may differ is masked in http_answers.py, and named in
docs/reference/compatibility.md."""

import argparse
import random
import sys

import http_answers
import http_requests
import members

_FLAGS = [
    [], [], ["--cors=http://a.test:80,https://b.test:1"], ["--host-whitelist=localhost,a.test"],
    ["--host-whitelist=127.0.0.1,localhost", "--cors=http://a.test:80"],
    ["--enable-grpc-gateway=false"],
]


class Server(members.Server):
    """With `http2`, a port for that is beside the usual one."""

    def __init__(self, name, binary, flags, http2):
        self._http2_port = members.member.free_port() if http2 else None
        if http2:
            flags = [*flags, "--auto-tls",
                     f"--listen-client-http-urls=https://127.0.0.1:{self._http2_port}"]
        super().__init__(name, binary, flags)

    def ask(self, request):
        if self._http2_port is None:
            return http_answers.ask(self.port, request)
        return http_answers.ask_over_http2(self._http2_port, request)


def compare(etcd, etcdd, requests, trace):
    """Sends each request to both; returns how many answers differ."""
    found = 0
    for number, request in enumerate(requests):
        theirs, ours = etcd.ask(request), etcdd.ask(request)
        if trace:
            print(f"{number} {request}\n  {theirs}\n  {ours}")
        if not http_answers.same(request, theirs, ours):
            found += 1
            print(f"--- {number}: {request}\n  etcd:  {theirs}\n  etcdd: {ours}", flush=True)
        for server in (etcd, etcdd):
            if not server.alive():
                sys.exit(f"{server.name} has ended after {request}\n{server.log_tail()}")
    return found


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--etcd", required=True)
    parser.add_argument("--etcdd", required=True)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--requests", type=int, default=1000)
    parser.add_argument("--http2", action="store_true")
    parser.add_argument("--trace", action="store_true")
    options = parser.parse_args()
    random_ = random.Random(options.seed)
    flags = random_.choice(_FLAGS)
    print(f"seed {options.seed}, flags {flags}")
    with Server("etcd", options.etcd, flags, options.http2).start() as etcd, \
            Server("etcdd", options.etcdd, flags, options.http2).start() as etcdd:
        requests = [http_requests.make(random_) for _ in range(options.requests)]
        if options.http2:
            requests = [each for each in requests if http_requests.fits_http2(each)]
        found = compare(etcd, etcdd, requests, options.trace)
    print(f"{len(requests)} requests, {found} differences")
    return 1 if found else 0


if __name__ == "__main__":
    sys.exit(main())
