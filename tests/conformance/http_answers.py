"""Asking over HTTP and comparing the answers, for http_differential.py."""

import json
import re
import socket
import subprocess

_SECONDS_MAX = 2

_NOT_COMPARED = {"date", "content-length", "transfer-encoding"}
# Fields of answers that are a member's own.
_MASKED = {"etcdserver", "version", "storageVersion", "cluster_id", "member_id", "memberID",
           "peerURLs", "clientURLs", "hash", "leader", "raft_term", "raftTerm", "raftIndex",
           "raftAppliedIndex", "dbSize", "dbSizeInUse", "dbSizeQuota"}
_ID_DIGITS_MIN = 10  # of an id that a member has chosen; requests name smaller ones
# Of what HTTP/1.1 says of connections, and HTTP/2 has no place for.
_OF_HTTP1 = {"connection", "transfer-encoding", "content-length", "upgrade", "expect"}


class Answer:
    """Status, headers by lower name, body; and whether the server hung up."""

    def __init__(self, status, headers, body, closed=False):
        self.status, self.headers, self.body, self.closed = status, headers, body, closed

    def __str__(self):
        return f"{self.status} {self.headers} {self.body[:300]!r}{' closed' if self.closed else ''}"


class _Reader:
    """Reads one connection."""

    def __init__(self, connection):
        self._connection = connection
        self.rest = b""
        self.closed = False

    def more(self):
        """False when nothing more comes."""
        try:
            got = self._connection.recv(1 << 16)
        except TimeoutError:
            return False
        except OSError:
            got = b""
        self.closed = not got
        self.rest += got
        return bool(got)

    def until(self, mark):
        while mark not in self.rest:
            if not self.more():
                return None
        taken, _, self.rest = self.rest.partition(mark)
        return taken

    def take(self, size):
        while len(self.rest) < size and self.more():
            pass
        taken, self.rest = self.rest[:size], self.rest[size:]
        return taken

    def chunks(self):
        body = b""
        while True:
            size = self.until(b"\r\n")
            if size is None:
                return body + b"(cut off)"
            if int(size, 16) == 0:
                self.until(b"\r\n")
                return body
            body += self.take(int(size, 16))
            self.take(2)


def ask(port, request):
    """The answer, None if there is none."""
    with socket.create_connection(("127.0.0.1", port), timeout=_SECONDS_MAX) as connection:
        reader = _Reader(connection)
        try:
            connection.sendall(request.wire(port))
        except OSError:
            pass
        answer = None
        while answer is None or answer.status.startswith("1"):  # 100 Continue
            answer = _read(reader, request.method)
            if answer is None:
                return None
        # Who says that he will hang up does so at once.
        hangs_up = "connection" in answer.headers or request.version == "HTTP/1.0"
        connection.settimeout(_SECONDS_MAX if hangs_up else 0.001)
        answer.closed = not reader.more() and reader.closed
        return answer


def _head(text):
    first, *lines = text.decode("latin1").split("\r\n")
    headers = {}
    for line in lines:
        name, _, value = line.partition(": ")
        headers.setdefault(name.lower(), []).append(value)
    return first.partition(" ")[2], headers


def _read(reader, method):
    head = reader.until(b"\r\n\r\n")
    if head is None:
        return None
    status, headers = _head(head)
    if status[0] == "1" or method == "HEAD" or status[:3] in ("204", "304"):
        body = b""
    elif "transfer-encoding" in headers:
        body = reader.chunks()
    elif "content-length" in headers:
        body = reader.take(int(headers["content-length"][0]))
    else:
        while reader.more():
            pass
        body, reader.rest = reader.rest, b""
    return Answer(status, headers, body)


def ask_over_http2(port, request):
    """The same through curl, which sends the target as it is."""
    host, *headers = [(name, value.replace("%d", str(port))) for name, value in request.headers]
    command = ["curl", "-ksi", "--http2", "-m", str(_SECONDS_MAX), "-X", request.method,
               "--request-target", request.target, "-H", f"Host: {host[1]}"]
    for name, value in headers:
        if name.lower() not in _OF_HTTP1:
            # A semicolon, so that it is sent without a value.
            command += ["-H", f"{name}: {value}" if value else f"{name};"]
    if request.body:
        command += ["--data-binary", "@-"]
    if request.method == "HEAD":
        command.append("-I")
    done = subprocess.run([*command, f"https://127.0.0.1:{port}"], input=request.text,
                          capture_output=True, check=False)
    head, _, body = done.stdout.partition(b"\r\n\r\n")
    return Answer(*_head(head), body) if head else None


# --- comparing

def _lasting(leases):
    """Those that requests have named; the others end within seconds."""
    return sorted(each["ID"] for each in leases if len(each["ID"]) < _ID_DIGITS_MIN)


def _masked(value):
    if isinstance(value, dict):
        return {name: "..." if name in _MASKED or name == "ID" and len(str(each)) >= _ID_DIGITS_MIN
                else _masked(each) for name, each in value.items()}
    return [_masked(each) for each in value] if isinstance(value, list) else value


def _comparable(answer):
    if answer.status.startswith("307") or "version=0.0.4" in str(answer.headers):
        return None  # a link to the header's location; metrics
    try:
        decoded = json.loads(answer.body)
    except ValueError:
        return sorted(answer.body.split(b"\n"))  # the checks of /readyz come in any order
    if isinstance(decoded, dict) and "leases" in decoded:
        decoded["leases"] = _lasting(decoded["leases"])
        if not decoded["leases"]:
            del decoded["leases"]
    # etcdd's errors also have the members that those of etcd 3.5 have.
    if isinstance(decoded, dict) and isinstance(decoded.get("error"), dict):
        for name in "grpc_code", "http_code":
            decoded["error"].pop(name, None)
    if isinstance(decoded, dict) and "message" in decoded:
        decoded.pop("error", None)
        # The texts of errors in JSON and base64 are other ones.
        message = re.sub(r"(?s)^(proto:|json:|invalid character|unexpected ).*", "JSON",
                         decoded["message"])
        decoded["message"] = re.sub(r" at input byte \d+", "", message)
    return _masked(decoded)


def _is_refusal(answer):
    """Whether the request was no HTTP; which of two faults is named does not matter."""
    of_http = {"content-type", "connection", "date", "content-length"}
    return (answer.status[0] in "45" and "connection" in answer.headers and
            not set(answer.headers) - of_http and "json" not in str(answer.headers))


def _headers(request, answer):
    left_out = set(_NOT_COMPARED)
    if "Expect" in dict(request.headers):
        left_out.add("connection")  # etcd may answer before it has the body, and hang up
    headers = {name: each for name, each in answer.headers.items() if name not in left_out}
    if "location" in headers:  # etcd escapes twice
        headers["location"] = [each.replace("%25", "%") for each in headers["location"]]
    return headers


def same(request, theirs, ours):
    """Whether the answers are the same as far as they must be."""
    if theirs is None:  # It hung up without a word.
        return ours is None or not ours.status.startswith("2")
    if ours is None:
        return False
    if _is_refusal(theirs) or _is_refusal(ours):
        return _is_refusal(theirs) and _is_refusal(ours)
    return (theirs.status == ours.status and _comparable(theirs) == _comparable(ours) and
            _headers(request, theirs) == _headers(request, ours) and
            ("Expect" in dict(request.headers) or theirs.closed == ours.closed))
