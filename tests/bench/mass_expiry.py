#!/usr/bin/python3
"""Many leases end in the same second. Tells how long after that second the last one is gone on all
members, and how long a client that puts through a follower waits meanwhile.

  mass_expiry.py etcd=PATH etcdd=PATH [--leases 100000] [--keys] [--setup 90] [--patience 150]

--keys gives each lease a key. --setup is the time for the grants, in seconds.
"""

import argparse
import collections
import math
import re
import time
import urllib.request
from typing import Callable, Iterable

import lease_bench
from lease_bench import api

_OUTSTANDING = 100
_HTTP = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def _send_all(method: Callable, requests: Iterable) -> None:
    calls: collections.deque = collections.deque()
    for request in requests:
        calls.append(method.future(request, timeout=20))
        if len(calls) == _OUTSTANDING:
            calls.popleft().result()
    for call in calls:
        call.result()


def _revoked(url: str) -> int:
    """From the metrics: a list of the leases would be a load of its own."""
    with _HTTP.open(url + "/metrics", timeout=20) as page:
        found = re.search(rb"^etcd_debugging_lease_revoked_total (\S+)", page.read(), re.MULTILINE)
    return int(float(found[1]))


def _measure(three: lease_bench.Three, options: argparse.Namespace) -> list:
    leader = three.clients[0]
    ids = range(1, options.leases + 1)
    begin = time.monotonic() + options.setup  # of the second in which they end
    _send_all(leader.LeaseGrant,
              (api.LeaseGrantRequest(ID=id_, TTL=math.ceil(begin - time.monotonic()))
               for id_ in ids))
    if options.keys:
        _send_all(leader.Put, (api.PutRequest(key=b"k%d" % id_, lease=id_) for id_ in ids))
    assert time.monotonic() < begin - 3, "the grants took too long: raise --setup"
    time.sleep(begin - 0.5 - time.monotonic())
    with lease_bench.writes(three.clients[1], pause=0.002) as waits:
        for m in three.members:
            while ((left := options.leases - _revoked(m.metrics_url)) > 0
                   and time.monotonic() < begin + options.patience):
                time.sleep(0.05)
        took = time.monotonic() - (begin + 1)
    return [f"{took:.2f}" if left <= 0 else f"{left} left after {took:.0f}", str(len(waits)),
            str(sum(not acknowledged for _, acknowledged in waits)),
            f"{1000 * max(wait for wait, _ in waits):.0f}"]


def main() -> None:
    parser = lease_bench.new_parser(__doc__)
    parser.add_argument("--leases", type=int, default=100_000)
    parser.add_argument("--keys", action="store_true")
    parser.add_argument("--setup", type=float, default=90)
    parser.add_argument("--patience", type=float, default=150)
    lease_bench.print_table(
        parser.parse_args(), ["all gone after s", "puts", "failed", "longest put ms"], _measure)


if __name__ == "__main__":
    main()
