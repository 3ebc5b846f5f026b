#!/usr/bin/python3
"""How long other clients wait while a member serves one expensive request.

    expensive_requests.py [--keys 200000] [--rounds 3] [--kinds compares,deletion] NAME=PROGRAM...

Two clients get and put all the time, one request each. Meanwhile a third one sends a request that
touches all of the other keys. The servers take turns. Prints a Markdown table with the longest time
that a get and a put took in any round; progress goes to stderr.
"""

import argparse
import http.client
import json
import os
import subprocess
import sys
import time

import grpc

_HERE = os.path.dirname(os.path.abspath(__file__))
_ROOT = os.path.dirname(os.path.dirname(_HERE))
sys.path.insert(0, os.path.join(os.path.dirname(_HERE), "e2e/harness"))

import api      # noqa: E402
import member   # noqa: E402
import polling  # noqa: E402

_PREFIX, _END = b"many/", b"many0"
_PUTS_PER_TXN = 5000
_FLAGS = ["--max-txn-ops", str(_PUTS_PER_TXN), "--max-request-bytes", str(16 << 20),
          "--quota-backend-bytes", str(8 << 30), "--log-level", "error"]
_TIMEOUT_SECONDS = 120
_LEASE = 7
_GRANTS_AT_ONCE = 500
_SORTED_KEYS = 500
_LONG_VALUE_BYTES = 1_500_000


def _compares(client, ends):
    """A Txn that puts a key if 128 compares hold; `ends`: the range of each."""
    number = api.Compare.CompareTarget.Value
    result = api.Compare.CompareResult.Value
    compare = [api.Compare(key=begin, range_end=_END, target=number("MOD"),
                           result=result("GREATER"), mod_revision=1) for begin in ends]
    put = api.RequestOp(request_put=api.PutRequest(key=b"one"))
    assert client.txn([put], compare=compare).succeeded


def _delete(client, keys):
    reply = client.delete(_PREFIX, range_end=_END)
    assert reply.deleted == keys, reply


def _watched_deletion(client, keys):
    """A client watches the keys, with their previous values."""
    stream = api.Stream(client.Watch, timeout=_TIMEOUT_SECONDS)
    stream.send(api.WatchRequest(
        create_request={"key": _PREFIX, "range_end": _END, "prev_kv": True}))
    assert next(stream).created
    _delete(client, keys)
    assert len(next(stream).events) == keys
    stream.cancel()


def _range(client, **fields):
    assert client.get(_PREFIX, range_end=_END, **fields).count > 0


def _list_as_json(endpoint):
    """All pairs through the gateway."""
    connection = http.client.HTTPConnection(endpoint, timeout=_TIMEOUT_SECONDS)
    # "many/" and "many0" in base64.
    connection.request("POST", "/v3/kv/range", '{"key": "bWFueS8=", "range_end": "bWFueTA="}')
    answer = connection.getresponse()
    assert answer.status == 200, answer.status
    while answer.read(1 << 20):
        pass
    connection.close()


# What each is called in the table, and what it does.
_KINDS = {
    "compares": ("Txn with 128 compares over all keys",
                 lambda client, args: _compares(client, [_PREFIX] * 128)),
    "ranges": ("the same with 128 different ranges",
               lambda client, args: _compares(client, [_PREFIX + b"%08d" % i for i in range(128)])),
    "sorted": ("the first 500 keys by value",
               lambda client, args: _range(client, sort_target="VALUE", limit=_SORTED_KEYS)),
    "filtered": ("list whose filter passes no key",
                 lambda client, args: _range(client, max_mod_revision=1)),
    "count": ("count at an old revision",
              lambda client, args: _range(client, count_only=True, revision=args.loaded)),
    "compaction": ("physical compaction of one old value of each key",
                   lambda client, args: client.compact(args.loaded)),
    "put": ("put of 1.5 MB", lambda client, args: client.put(b"long", bytes(_LONG_VALUE_BYTES))),
    "deletion": ("deletion of all keys", lambda client, args: _delete(client, args.keys)),
    "watched": ("the same, watched with previous values",
                lambda client, args: _watched_deletion(client, args.keys)),
    "revocation": ("revocation of a lease with all keys",
                   lambda client, args: client.LeaseRevoke(api.LeaseRevokeRequest(ID=_LEASE),
                                                           timeout=_TIMEOUT_SECONDS)),
    "leases": ("list of as many leases", lambda client, args: client.leases()),
    "json": ("list as JSON, through the gateway",
             lambda client, args: _list_as_json(args.endpoint)),
}


def _load(client, args, lease):
    value = os.urandom(args.value_size)
    for begin in range(0, args.keys, _PUTS_PER_TXN):
        client.txn([api.RequestOp(request_put=api.PutRequest(key=_PREFIX + b"%08d" % i, value=value,
                                                             lease=lease))
                    for i in range(begin, min(args.keys, begin + _PUTS_PER_TXN))])


def _prepare(client, args, kind):
    lease = client.grant(10_000, _LEASE).ID if kind == "revocation" else 0
    for _ in range(2 if kind == "compaction" else 1):
        _load(client, args, lease)
    args.loaded = client.status().header.revision
    for _ in range(args.keys // _GRANTS_AT_ONCE if kind == "leases" else 0):
        for call in [client.LeaseGrant.future(api.LeaseGrantRequest(TTL=10_000))
                     for _ in range(_GRANTS_AT_ONCE)]:
            call.result()


def _lone(args, operation, until):
    """One client with one request at a time, until that process ends."""
    return subprocess.Popen(
        [args.bench, "--op", operation, "--connections", "1", "--outstanding", "1", "--keys", "1",
         "--warmup", "0", "--seconds", "600", "--stop-with-pid", str(until.pid), "--endpoint",
         args.endpoint, "--json"], stdout=subprocess.PIPE, text=True)


def _put_anew(m):
    """A connection that was refused would fail all calls for ten seconds."""
    with api.Client(m.endpoint) as client:
        return client.put(b"ready", b"")


def _round(args, program, kind):
    """Seconds that the request took, and milliseconds of the longest get and put meanwhile."""
    m = member.Member(*_FLAGS, program=program).launch()
    args.endpoint = m.endpoint
    try:
        polling.until("a put", lambda: _put_anew(m), ignored=grpc.RpcError)
        with api.Client(m.endpoint, timeout_seconds=_TIMEOUT_SECONDS) as client:
            _prepare(client, args, kind)
            subprocess.run([args.bench, "load", "--keys", "1", "--endpoint", m.endpoint, "--json"],
                           check=True, capture_output=True)
            time.sleep(args.pause)
            with subprocess.Popen(["sleep", "600"]) as until:
                try:
                    loners = [_lone(args, operation, until) for operation in ("range", "put")]
                    time.sleep(0.3)
                    begin = time.monotonic()
                    _KINDS[kind][1](client, args)
                    took = time.monotonic() - begin
                    time.sleep(0.2)
                finally:
                    until.kill()
            reports = [json.loads(loner.communicate()[0]) for loner in loners]
            assert all(report["errors"] == 0 for report in reports), reports
            return took, *(report["max_us"] / 1000 for report in reports)
    finally:
        m.stop()


def main():
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("servers", nargs="+", metavar="NAME=PROGRAM")
    parser.add_argument("--keys", type=int, default=200_000)
    parser.add_argument("--value-size", type=int, default=250)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--pause", type=float, default=1, help="seconds after the keys were put")
    parser.add_argument("--kinds", default=",".join(_KINDS))
    parser.add_argument("--bench", default=os.path.join(
        _ROOT, "build/release/cmd/etcdd-bench/etcdd-bench"))
    args = parser.parse_args()
    servers = dict(server.split("=", 1) for server in args.servers)
    print("| request | server | takes, s | longest get / put meanwhile, ms |\n|---|---|---|---|")
    for kind in args.kinds.split(","):
        measured = {name: [] for name in servers}
        for number in range(args.rounds):
            for name, program in servers.items():
                measured[name].append(_round(args, program, kind))
                print(f"{kind}, round {number + 1}, {name}: {measured[name][-1]}", file=sys.stderr)
        for name, rounds in measured.items():
            took, get, put = (max(each) for each in zip(*rounds))
            print(f"| {_KINDS[kind][0]} | {name} | {took:.2f} | {get:.0f} / {put:.0f} |",
                  flush=True)


if __name__ == "__main__":
    main()
