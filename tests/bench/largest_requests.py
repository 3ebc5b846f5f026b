#!/usr/bin/python3
"""What the largest request of each kind costs a member, and what a tenth of it costs.

    largest_requests.py [--rounds 3] [--only REGEX] PROGRAM [FLAG...]

Each row grows one dimension of one RPC until the request has the default --max-request-bytes, and
sends it to a new member. Meanwhile a second client reads a key again and again. `held` is the most
CPU time that the loop's thread used during one such read, so other programs hardly change it. `CPU`
is that of the whole process, and `memory` the growth of its peak. Times are the least of all
rounds. Prints a Markdown table; exits with 1 if a request held the loop for more than --bound-ms.
"""

import argparse
import base64
import concurrent.futures
import contextlib
import glob
import http.client
import math
import os
import re
import sys

import grpc

_HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(os.path.dirname(_HERE), "e2e/harness"))

import api             # noqa: E402
import member          # noqa: E402
import process_memory  # noqa: E402

_REQUEST_BYTES = 1_560_000
_LEASE = 7
_UNUSED_PORT = member.free_port()
_TXN = "/etcdserverpb.KV/Txn"
_SUCCESS, _FAILURE = 2, 3
_RANGE, _PUT, _DELETE, _NESTED = 1, 2, 3, 4

# --- Messages, as bytes: the library is slow, and refuses deep ones.


def _varint(number):
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + _varint(number >> 7)


def _field(number, value):
    if isinstance(value, int):
        return _varint(number << 3) + _varint(value)
    return _varint(number << 3 | 2) + _varint(len(value)) + value


def _key(number, prefix=b""):
    return prefix + number.to_bytes(3, "big")


def _op(kind, key, *fields):
    return _field(kind, _field(1, key) + b"".join(_field(*each) for each in fields))


def _ops(ops, branch=_SUCCESS):
    return b"".join(_field(branch, op) for op in ops)


def _tree(ops, width=60, fan=16):
    """A Txn that runs all `ops` in order. Nested Txns keep it within --max-txn-ops."""
    while len(ops) > fan:
        ops = [_field(_NESTED, _ops(ops[at:at + width])) for at in range(0, len(ops), width)]
        width = fan = 19
    return _ops(ops)


def _chain(txn, depth):
    for _ in range(depth):
        txn = _ops([_field(_NESTED, txn)])
    return txn


def _puts(count, *fields):
    return [_op(_PUT, _key(n, b"p"), *fields) for n in range(count)]


def _deletes(count, *fields):
    return [_op(_DELETE, _key(n, b"d"), *fields) for n in range(count)]


def _compares(count, compare):
    return _tree([_field(_NESTED, b"".join(_field(1, compare(at + n)) for n in range(20)))
                  for at in range(0, count, 20)], width=40)


def _puts_then_deletes(count):
    """Each delete covers all keys that were put."""
    puts = _tree(_puts(count), fan=19)
    deletes = _tree([_op(_DELETE, b"p", (2, b"q"))] * count, fan=19)
    return _ops([_field(_NESTED, puts), _field(_NESTED, deletes)])

# --- What a member holds beforehand. Each returns the metadata for the request, or None.


def _call(client, path, body, metadata=None):
    return client.channel.unary_unary(path)(body, timeout=120, metadata=metadata)


def _with_keys(client, count):
    client.grant(1000, _LEASE)
    for at in range(0, count, 50_000):
        _call(client, _TXN, _tree(_puts(min(count, at + 50_000), (3, _LEASE))[at:]))


def _with_watch(client, _count):
    client.watch = api.Stream(client.Watch, timeout=120)
    client.watch.send(api.WatchRequest(create_request={"key": b"z"}))
    next(client.watch)


def _with_quotas(client, _count):
    for prefix in [b"p"] + [b"p" + n.to_bytes(2, "big") for n in range(999)]:
        _call(client, "/etcdd.v1.Quota/Set",
              _field(1, prefix) + _field(2, _field(1, 1 << 30)) + _field(3, 1))


def _as_user(client, count):
    """No single permission covers the keys of the lease."""
    def ask(method, **fields):
        return getattr(client, method)(api.METHODS[method].request(**fields))

    _with_keys(client, count)
    client.put(b"y", b"", _LEASE)
    for name in "root", "app":
        ask("RoleAdd", name=name)
        ask("UserAdd", name=name, password=name)
        ask("UserGrantRole", user=name, role=name)
    for key, end in (b"p", b"q"), (b"y", b"z"):
        ask("RoleGrantPermission", name="app", perm={"permType": 2, "key": key, "range_end": end})
    ask("AuthEnable")
    return [("token", ask("Authenticate", name="app", password="app").token)]

# --- The rows: a name, a path, the request for a count, and what comes before it.


_TXNS = [
    ("puts", lambda n: _tree(_puts(n)), None),
    ("puts, previous values", lambda n: _tree(_puts(n, (4, 1))), _with_keys),
    ("puts that keep their values", lambda n: _tree(_puts(n, (5, 1))), _with_keys),
    ("puts to a lease, by a user", lambda n: _tree(_puts(n, (3, _LEASE))), _as_user),
    ("puts, 25 levels down", lambda n: _chain(_tree(_puts(n), width=40), 25), None),
    ("puts, an unknown field", lambda n: _tree(_puts(n)) + _field(15, 1), None),
    ("deletes", lambda n: _tree([_op(_DELETE, _key(at, b"p")) for at in range(n)]), _with_keys),
    ("deletes of ranges", lambda n: _tree(_deletes(n, (2, b"e"))), None),
    ("deletes, then puts", lambda n: _tree(_deletes(n) + _puts(n)), None),
    ("deletes, then puts that keep leases", lambda n: _tree(_deletes(n) + _puts(n, (6, 1))),
     _with_keys),
    ("puts, then their deletes, watched", _puts_then_deletes, _with_watch),
    ("the same with 1,000 quotas", _puts_then_deletes, _with_quotas),
    ("deletes, then puts, 1,000 quotas", lambda n: _tree(_deletes(n) + _puts(n)), _with_quotas),
    ("gets", lambda n: _tree([_op(_RANGE, b"k")] * n), None),
    ("counts", lambda n: _tree([_op(_RANGE, b"p", (2, b"q"), (9, 1))] * n), _with_keys),
    ("ranges", lambda n: _tree([_op(_RANGE, _key(at, b"p"), (2, _key(at + 1, b"p")))
                                for at in range(n)]), _with_keys),
    ("compares", lambda n: _compares(n, lambda at: _field(3, b"k")), None),
    ("compares of ranges", lambda n: _compares(n, lambda at: _field(1, 1) + _field(3, _key(
        at, b"p")) + _field(4, 1) + _field(64, b"q")), _with_keys),
    ("empty Txns", lambda n: _tree([_field(_NESTED, b"")] * n), None),
    ("a value, 126 levels down", lambda n: _chain(_ops([_op(_PUT, b"k", (2, bytes(n)))]), 126),
     None),
    ("too many operations", lambda n: _ops([b""] * n), None),
    ("empty operations", lambda n: _tree([b""] * n), None),
]
_OTHER_PATHS = ["/etcdd.v1." + name for name in (
    "Usage/List", "Usage/Search", "Quota/Set", "Quota/Remove", "Quota/List", "Overview/Get",
    "Load/Top")]


def _url(number):
    """Nothing listens there."""
    return b"http://127.%d.%d.%d:%d" % (*_key(number + 2), _UNUSED_PORT)


def _dimensions(descriptor, outer=()):
    """The name and the request of each field that can grow, also in inner messages."""
    def wrapped(grow, path):
        def request(count):
            body = grow(count)
            for number in reversed(path):
                body = _field(number, body)
            return body
        return request

    numbers = [each.number for each in outer]
    for field in descriptor.fields:
        name = ".".join(each.name for each in (*outer, field))
        is_text = field.type in (field.TYPE_BYTES, field.TYPE_STRING)
        # A request without its key or name would be refused before it costs anything.
        rest = b"".join(_field(each.number, b"a") for each in descriptor.fields
                        if each.name in ("key", "name", "user", "role") and each is not field)
        if field.message_type:
            yield from _dimensions(field.message_type, (*outer, field))
        elif field.label == field.LABEL_REPEATED:
            yield name, wrapped(lambda n, at=field.number, text=is_text, rest=rest: rest + b"".join(
                _field(at, _url(i) if text else 1) for i in range(n)), numbers)
        elif is_text:
            yield name, wrapped(lambda n, at=field.number, rest=rest: rest + _field(at, b"x" * n),
                                numbers)


def _with_unknown_fields(method):
    key = _field(1, b"a") if "key" in method.request.DESCRIPTOR.fields_by_name else b""
    return lambda count: key + _field(15, 1) * count


def _rows():
    for name, request, prepare in _TXNS:
        yield f"Txn: {name}", _TXN, request, prepare
    yield "JSON: Txn of gets", "/v3/kv/txn", lambda n: _json_tree(
        [b'{"request_range":{"key":"aw=="}}'] * n), None
    yield "JSON: Txn of empty operations", "/v3/kv/txn", lambda n: _json_tree([b"{}"] * n), None
    yield "JSON: value", "/v3/kv/put", lambda n: b'{"key":"aw==","value":"%s"}' % base64.b64encode(
        bytes(n)), None
    for method in api.METHODS.values():
        if method.path != _TXN:
            for name, request in _dimensions(method.request.DESCRIPTOR):
                yield f"{method.name}: {name}", method.path, request, None
        yield f"{method.name}: unknown fields", method.path, _with_unknown_fields(method), None
    for path in _OTHER_PATHS:
        for number in 1, 2:
            yield (f"{path[10:]}: field {number}", path,
                   lambda n, at=number: _field(at, b"x" * n), None)


def _json_tree(ops, width=60):
    while len(ops) > 19:
        ops = [b'{"request_txn":{"success":[%s]}}' % b",".join(ops[at:at + width])
               for at in range(0, len(ops), width)]
        width = 19
    return b'{"success":[%s]}' % b",".join(ops)


def _largest(request):
    """The count at which the request is just below the limit."""
    count = 10_000
    while not 0.98 < (share := len(request(count)) / _REQUEST_BYTES) <= 1:
        count = math.floor(count * 0.99 / share)
    return count

# --- Measuring


def _cpu_ms(pattern):
    total = 0
    for path in glob.glob(pattern):
        # A thread may end meanwhile.
        with (contextlib.suppress(FileNotFoundError, ProcessLookupError),
              open(path, encoding="ascii") as file):
            total += int(file.read().split()[0])
    return total / 1e6


def _send(client, endpoint, path, body, metadata):
    """Returns the answer's status. Of a stream it takes the first response."""
    if path.startswith("/v3/"):
        connection = http.client.HTTPConnection(endpoint, timeout=120)
        connection.request("POST", path, body)
        answer = connection.getresponse()
        answer.read()
        connection.close()
        return f"HTTP {answer.status}"
    try:
        waits = path.endswith(("/Observe", "/Watch"))
        next(client.channel.stream_stream(path)(iter([body]), timeout=1 if waits else 120,
                                                metadata=metadata), None)
        return "OK"
    except grpc.RpcError as error:
        return error.code().name


def _measure(args, path, body, prepare, count):
    m = member.Member(*args.flags, "--unsafe-no-fsync", program=args.program).start()
    with m, api.Client(m.endpoint) as client, api.Client(m.endpoint, 120) as reader:
        metadata = prepare(client, count) if prepare else None
        pid = m.process.pid
        loop, threads = f"/proc/{pid}/task/{pid}/schedstat", f"/proc/{pid}/task/*/schedstat"
        with open(f"/proc/{pid}/clear_refs", "w", encoding="ascii") as file:
            file.write("5")  # resets the peak
        memory, cpu, held = process_memory.status_bytes(pid, "VmHWM"), _cpu_ms(threads), 0
        read = api.RangeRequest(key=b"y", serializable=True)
        with concurrent.futures.ThreadPoolExecutor(1) as sender:
            answer = sender.submit(_send, client, m.endpoint, path, body, metadata)
            for _ in iter(answer.done, True):
                before = _cpu_ms(loop)
                reader.Range(read, timeout=120, metadata=metadata)
                concurrent.futures.wait([answer], 0.002)
                held = max(held, _cpu_ms(loop) - before)
        return (answer.result(), held, _cpu_ms(threads) - cpu,
                (process_memory.status_bytes(pid, "VmHWM") - memory) / len(body))


def main():
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--only", default="", help="a regular expression for the names of rows")
    parser.add_argument("--bound-ms", type=float, default=100)
    parser.add_argument("--parts", default="10,1", help="10 is a tenth of the largest request")
    parser.add_argument("program")
    parser.add_argument("flags", nargs=argparse.REMAINDER)
    args = parser.parse_args()
    print("| request | count | answer | held, ms | CPU, ms | memory, times its size |\n"
          + "|---" * 6 + "|")
    longest = 0
    for name, path, request, prepare in _rows():
        if not re.search(args.only, name):
            continue
        largest = _largest(request)
        for count in (largest // int(part) for part in args.parts.split(",")):
            body = request(count)
            answers, *figures = zip(*(_measure(args, path, body, prepare, count)
                                      for _ in range(args.rounds)))
            held, cpu, memory = map(min, figures)
            longest = max(longest, held)
            print(f"| {name} | {count:,} | {answers[0]} | {held:.0f} | {cpu:.0f} | {memory:.0f} |",
                  flush=True)
    return int(longest > args.bound_ms)


if __name__ == "__main__":
    sys.exit(main())
