"""Random HTTP requests for http_differential.py: as clients write them, and odd ones."""

import json

_PAGES = [
    "/health", "/version", "/livez", "/readyz", "/livez/serializable_read", "/livez/nothing",
    "/readyz/data_corruption", "/readyz/linearizable_read", "/readyz/serializable_read",
    "/readyz/non_learner", "/metrics", "/", "/v2/keys/a", "/v2/members", "/v3", "/v3/", "/v3beta",
    "/health/", "/version/", "/members", "/raft", "/favicon.ico", "/v3/kv", "/v3/nothing",
    "/v3/kv/range/more", "/proxy/health"]

# Values of fields; the first two of each are right.
_KEYS = ["YQ==", "Yg==", "YS9i", "", "AA==", "/+8=", "_-8=", "YQ", "Y Q==", "Y\nQ==", "é", "YQ=", 1,
         None]
_NUMBERS = [0, 1, 2, 5, "1", "0", "-1", -1, 1.0, 1e2, "1e2", "1.0", 1.5, " 1", "", None, True,
            2**31, 2**63, str(2**63), str(2**63 - 1), "+1", "01", "0x1"]
_BOOLS = [True, False, None, "true", 1, 0, "false"]
_NAMES = ["a", "b", "root", "", "é", None, 1, "a b"]
_LEASES = [77, "78", 79, "79", 0, None, "-1", "x"]

_RANGE = {"key": _KEYS, "range_end": _KEYS, "limit": _NUMBERS, "revision": _NUMBERS,
          "sort_order": ["NONE", "ASCEND", "DESCEND", 1, 7, None],
          "sort_target": ["KEY", "MOD", 2], "serializable": _BOOLS, "keys_only": _BOOLS,
          "count_only": _BOOLS}
_PUT = {"key": _KEYS, "value": _KEYS, "lease": [0, "0", 77], "prev_kv": _BOOLS,
        "ignore_value": _BOOLS, "ignore_lease": _BOOLS}
_DELETE = {"key": _KEYS, "range_end": _KEYS, "prev_kv": _BOOLS}
_COMPARE = {"key": _KEYS, "result": ["EQUAL", "GREATER", 3],
            "target": ["VERSION", "CREATE", "MOD", "VALUE", 1, 3, 9, "version", "", None, "1", 1.0]}

_ROUTES = {
    "/v3/kv/range": _RANGE,
    "/v3/kv/put": _PUT,
    "/v3/kv/deleterange": _DELETE,
    "/v3/kv/txn": {},
    "/v3/kv/compaction": {"revision": [1, "2", "3", 2**40, "x", 5.0], "physical": _BOOLS},
    "/v3/lease/grant": {"ID": [77, "78", 79, "79"], "TTL": [100, "100", 0, -1, 1e3, "x"]},
    "/v3/lease/revoke": {"ID": _LEASES},
    "/v3/kv/lease/revoke": {"ID": _LEASES},
    "/v3/lease/timetolive": {"ID": _LEASES, "keys": _BOOLS},
    "/v3/lease/leases": {},
    "/v3/lease/keepalive": {"ID": [77, "78", 5]},
    "/v3/cluster/member/list": {"linearizable": _BOOLS},
    "/v3/cluster/member/remove": {"ID": [5, "6", "x"]},
    "/v3/cluster/member/promote": {"ID": [5, "6", "x"]},
    # No unknown action, which ends etcd.
    "/v3/maintenance/alarm": {"action": ["GET", 0, "get"], "alarm": ["NONE", "NOSPACE", 5],
                              "memberID": [0]},
    "/v3/maintenance/status": {},
    "/v3/maintenance/hashkv": {"revision": _NUMBERS},
    "/v3/auth/status": {},
    "/v3/auth/enable": {},
    "/v3/auth/authenticate": {"name": _NAMES, "password": _NAMES},
    "/v3/auth/user/add": {"name": _NAMES, "password": _NAMES,
                          "options": [{"no_password": True}, {}, None]},
    "/v3/auth/user/get": {"name": _NAMES},
    "/v3/auth/user/list": {},
    "/v3/auth/user/delete": {"name": _NAMES},
    "/v3/auth/user/grant": {"user": _NAMES, "role": ["a", "b"]},
    "/v3/auth/role/add": {"name": _NAMES},
    "/v3/auth/role/get": {"role": _NAMES},
    "/v3/auth/role/list": {},
    "/v3/auth/role/delete": {"role": _NAMES},
    "/v3/auth/role/grant": {"name": _NAMES, "perm": [{"permType": "READ", "key": "YQ=="},
                                                     {"permType": 2}, {}, None]},
}

_QUERIES = [
    "", "", "", "?", "?serializable=true", "?serializable=false&exclude=NOSPACE", "?a=%zz", "?a;b",
    "?exclude=NOSPACE&exclude=", "?verbose", "?exclude=data_corruption", "?exclude=x&verbose=1",
    "?allowlist=serializable_read", "?allowlist=x", "?%73erializable=true", "?key=YQ==", "?a=b c",
    "?a=b#c", "?serializable=true;a", "?serializable=%74rue"]

_HEADERS = [
    ("Origin", ["http://a.test:80", "https://b.test:1", "http://a.test", "null", "*", ""]),
    ("Accept", ["*/*", "application/json", "text/plain", "application/x-protobuf", ""]),
    ("Accept-Encoding", ["gzip", "identity", "gzip;q=0", "br, gzip"]),
    ("Authorization", ["", "Bearer x", "Basic YTpi", "x"]),
    ("Grpc-Timeout", ["10S", "0S", "x", "1", "20H", "-1S", "100000m"]),
    ("Grpc-Metadata-Hasleader", ["true", "false"]),
    ("Grpc-Metadata-X-Bin", ["YQ", "YQ==", "?"]),
    ("Grpc-Metadata-Token", ["", "x"]),
    ("Connection", ["close", "keep-alive", "Keep-Alive", "x", "close, x", "TE", "a b", "a/b"]),
    ("Content-Encoding", ["identity", "gzip"]),
    ("X-Forwarded-For", ["10.0.0.1"]),
    ("X-Forwarded-Host", ["a.test"]),
    ("Expect", ["100-continue", "100-Continue", "x"]),
    ("Referer", ["http://a.test/"]),
    ("User-Agent", ["", "curl/8"]),
    ("Cookie", ["a=b; c", "é"]),
    ("A b", ["c"]),
    ("X ", ["y"]),
    ("X_y", ["y"]),
    ("Upgrade", ["h2c", "websocket", "x"]),
    ("Transfer-Encoding", ["identity", "gzip", "gzip, chunked"]),
    ("Content-Length", ["-1", "x", "+2", "1, 2"]),
    ("Range", ["bytes=0-3"]),
    ("If-None-Match", ["*"]),
    ("If-Modified-Since", ["Thu, 01 Jan 2060 00:00:00 GMT"]),
]
_TYPES = [
    "application/json", "application/json", "application/json; charset=utf-8", "text/plain",
    "application/x-www-form-urlencoded", "application/x-protobuf", "", "application/octet-stream",
    "multipart/form-data; boundary=x", "APPLICATION/JSON"]
# %d: the server's port.
_HOSTS = [
    "127.0.0.1:%d", "localhost:%d", "localhost", "a.test", "a.test:1", "A.test", "b.test:%d",
    "[::1]:%d", "", "a.test.", "a b", "a.test:x", "::1", "[::1]", "a/b", "user@a.test", "a.test:",
    "é", "%61.test"]
_URLS = ["http://a.test", "http://127.0.0.1", "HTTP://a.test", "https://a.test", "//a.test",
         "ftp://a.test", "http://a b", "http://a%2fb", "http://a:x", "http://[::1]:1",
         "http://[a]", "http://u:p@a.test"]
_METHODS = ["GET", "POST", "HEAD", "OPTIONS", "PUT", "DELETE", "PATCH", "TRACE", "get", "Post",
            "FOO", "M-SEARCH", "A/B", ""]
_VERSIONS = ["HTTP/1.0", "HTTP/2.0", "http/1.1", "HTTP/1", ""]
_SLASHES = ["//", "/./", "/../", "%2F", "%2f", "/;a=b/", "/%2e/", "/%2E%2e/", "/x/../"]
_ENDINGS = ["/", "%", "%zz", "%00", "é", " ", "/..", "/.", "\x01", ";a", "+", "\"", "<a>", ":x",
            "%25"]


class Request:
    """`text` is the body as it is meant, `body` as it is sent."""

    def __init__(self, method, target, headers, text, body):
        self.method, self.target, self.headers = method, target, headers
        self.text, self.body = text, body
        self.version, self.line_end = "HTTP/1.1", "\r\n"

    def wire(self, port):
        lines = [f"{self.method} {self.target} {self.version}"]
        lines += [f"{name}: {value}".replace("%d", str(port)) for name, value in self.headers]
        return (self.line_end.join(lines) + 2 * self.line_end).encode() + self.body

    def __str__(self):
        return repr(self.wire(0).decode(errors="backslashreplace"))


def make(random_):
    """A request."""
    path, text = random_.choice(_PAGES), b""
    if random_.random() < 0.6:
        path, text = _call(random_)
    # A stream that is refused ends in ways of its own.
    method = "POST" if path.endswith("keepalive") else _method(random_, "POST" if text else "GET")
    if random_.random() < 0.25:
        path = _another_form(random_, path)
    target = path + random_.choice(_QUERIES)
    if random_.random() < 0.03:
        target = random_.choice(_URLS) + target
    host = random_.choice(_HOSTS) if random_.random() < 0.2 else _HOSTS[0]
    headers, body = _with_length(random_, text)
    if text and random_.random() < 0.5:
        headers.append(("Content-Type", random_.choice(_TYPES)))
    for name, values in random_.sample(_HEADERS, random_.choice([0, 0, 1, 1, 2, 3])):
        # Who says twice where a body ends is refused by etcdd, and not always by etcd.
        if not text or name not in ("Content-Length", "Transfer-Encoding"):
            headers.append((name, random_.choice(values)))
    hosts = [("Host", host)] * (1 if random_.random() < 0.98 else random_.choice([0, 2]))
    request = Request(method, target, hosts + headers, text, body)
    if random_.random() < 0.1 and "Transfer-Encoding" not in dict(headers):
        request.version = random_.choice(_VERSIONS)
    if random_.random() < 0.03:
        request.line_end = "\n"
    return request


def fits_http2(request):
    """Whether curl can say it over HTTP/2, and shows what comes before the body is sent. Broken
    binary metadata is left out there by etcdd."""
    name, host = request.headers[0] if request.headers else ("", "")
    return (request.target.startswith("/") and name == "Host" and host.isascii() and
            request.method != "OPTIONS" and
            ("Grpc-Metadata-X-Bin", "?") not in request.headers)


def _method(random_, usual):
    return usual if random_.random() < 0.8 else random_.choice(_METHODS)


def _another_form(random_, path):
    """The same path written otherwise, or one beside it."""
    form = random_.randrange(5)
    if form == 0:
        at = random_.randrange(len(path))
        digits = random_.choice(["%%%02x", "%%%02X"]) % ord(path[at])
        return path[:at] + digits + path[at + 1:]
    if form < 3:
        before, _, after = path.rpartition("/")
        return before + random_.choice(_SLASHES) + after
    if form == 3:
        return path + random_.choice(_ENDINGS)
    return random_.choice(["/" + path, path[1:], path.upper(), path.replace("/v3/", "/v3beta/")])


def _with_length(random_, text):
    """Headers that say how long the body is, and its bytes."""
    if not text:
        return [], b""
    if random_.random() < 0.8:
        return [("Content-Length", str(len(text)))], text
    chunks, at = [], 0
    while at < len(text):
        chunk = text[at:at + random_.choice([1, 2, 7, 100])]
        at += len(chunk)
        size = random_.choice([b"%x", b"%X", b"0%x"]) % len(chunk)
        extension = random_.choice([b"", b"", b"", b";a=b", b" ", b";a=\"b\""])
        chunks.append(size + extension + b"\r\n" + chunk + b"\r\n")
    end = random_.choice([b"0\r\n\r\n", b"0\r\n\r\n", b"000\r\n\r\n", b"0\r\nA: b\r\n\r\n"])
    return [("Transfer-Encoding", random_.choice(["chunked", "Chunked"]))], b"".join(chunks) + end


# --- calls of the gateway

def _call(random_):
    """Path and body."""
    path = random_.choice(sorted(_ROUTES))
    if random_.random() < 0.4:
        path = random_.choice(["/v3/kv/range", "/v3/kv/put", "/v3/kv/txn"])
    message = _fields(random_, _ROUTES[path])
    if path == "/v3/kv/txn":
        message = _transaction(random_)
    elif path == "/v3/kv/compaction":
        # Without a revision etcd keeps the hash of nothing, and answers later requests with that.
        message.setdefault("revision", 1)
        return path, json.dumps(message).encode()
    elif path == "/v3/lease/keepalive":
        return path, json.dumps(message).encode()
    return path, _text(random_, message).encode()


def _fields(random_, fields):
    names = random_.sample(sorted(fields), random_.randrange(len(fields) + 1))
    if "key" in fields and "key" not in names:
        names.append("key")
    return {name: random_.choice(fields[name][:2] if random_.random() < 0.6 else fields[name])
            for name in names}


def _operation(random_):
    name, fields = random_.choice([("request_range", _RANGE), ("request_put", _PUT),
                                   ("request_delete_range", _DELETE), ("requestRange", _RANGE)])
    return {name: _fields(random_, fields)}


def _comparison(random_):
    value = random_.choice(["version", "create_revision", "modRevision", "value", "lease"])
    return {**_fields(random_, _COMPARE), value: random_.choice(["0", "YQ==", 1])}


def _transaction(random_):
    made = {"compare": [_comparison(random_) for _ in range(random_.randrange(3))],
            "success": [_operation(random_) for _ in range(random_.randrange(3))],
            "failure": [_operation(random_) for _ in range(random_.randrange(2))]}
    return {name: value for name, value in made.items() if random_.random() < 0.8}


def _camel(name):
    first, *more = name.split("_")
    return first + "".join(word.capitalize() for word in more)


_ODD_TEXTS = [
    "null", "", " ", "true", "1", '"a"', "[]", "{} {}", "{},{}", "{}\n{}", "{", "}", '{"key":}',
    '{"key" "YQ=="}', '{"key":"\\x"}', '{"key":"\\ud800"}', '{"key":"a\nb"}', '{"limit":-0}',
    '{"limit":01}', '{"limit":1.}', '{"limit":.1}', '{"limit":NaN}', '{"limit":1E1}',
    '{"limit":"NaN"}', "{key:1}", '{"key":"YQ==","":{}}']


def _text(random_, message):
    """The message as JSON, as programs in many languages write it, or what is none."""
    if random_.random() < 0.1:
        message = {_camel(name): value for name, value in message.items()}
    if random_.random() < 0.05:
        unknown = random_.choice(["unknown", "", "Key", "_"])
        message = {**message, unknown: random_.choice([1, None, {"a": [1]}, "x"])}
    text = json.dumps(message, ensure_ascii=random_.random() < 0.5,
                      indent=random_.choice([None, None, None, 2]))
    if random_.random() < 0.85:
        return text
    return random_.choice(_ODD_TEXTS + [
        text + "\n", " \r\n\t" + text, text + text, text + "x", text[:-1], text[1:],
        "\ufeff" + text, "[" + text + "]", text.replace('"', "'"), text.replace("}", ",}"),
        text.replace(":", " : "), "/* a */" + text, text + "// a", text.replace("a", "\\u0061"),
        text.replace("{", '{"key":"YQ==",', 1)])
