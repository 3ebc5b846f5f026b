"""S3 and the services that give a role's credentials, in this process, on loopback, with faults. It
checks signatures and checksums.

    mock = S3Mock()
    mock.fail("put", error(503, "SlowDown"), times=2)
    mock.choose = lambda request: random.choice([None, None, DROP, LOSE_ANSWER])

A request's kind is list, get, put, delete, begin, part, complete, abort, uploads, sts, agent (of a
container, at AGENT_PATH) or metadata (of an instance).
"""

import base64
import collections
import dataclasses
import hashlib
import hmac
import http.server
import json
import re
import ssl
import sys
import threading
import time
import urllib.parse
import uuid
from typing import Callable
from xml.etree import ElementTree
from xml.sax.saxutils import escape

from s3_servers import ACCESS_KEY, BUCKET, SECRET_KEY, S3Server

AGENT_PATH = "/v1/credentials"


@dataclasses.dataclass
class Answer:
    status: int = 200
    body: bytes = b""
    headers: dict[str, str] = dataclasses.field(default_factory=dict)


@dataclasses.dataclass
class Request:
    kind: str
    bucket: str
    key: str
    query: dict[str, str]
    headers: dict[str, str]
    body: bytes


@dataclasses.dataclass
class Upload:
    key: str
    metadata: dict[str, str]
    begun: float
    parts: dict[int, bytes]


# A fault is an Answer, which is given without any effect, or one of these.
DROP = "the connection closes; no effect"
HANG = "no answer until heal(); no effect"
LOSE_ANSWER = "takes effect; the connection closes"
CUT = "takes effect; the connection closes in the middle of the body"
HALF = "takes effect; the answer is whole, with half of its body"
Fault = Answer | str | None


def _xml(tag: str, *children: str, **fields: object) -> str:
    inner = "".join(f"<{name}>{escape(str(value))}</{name}>" for name, value in fields.items())
    return f"<{tag}>{inner}{''.join(children)}</{tag}>"


def _document(text: str, status: int = 200) -> Answer:
    return Answer(status, f'<?xml version="1.0" encoding="UTF-8"?>\n  {text}'.encode())


def error(status: int, code: str, message: str = "injected") -> Answer:
    return _document(_xml("Error", Code=code, Message=message), status)


def _etag(data: bytes) -> str:
    return f'"{hashlib.md5(data).hexdigest()}"'


def _moment(seconds: float) -> str:
    return time.strftime("%Y-%m-%dT%H:%M:%S.000Z", time.gmtime(seconds))


def _metadata_of(request: Request) -> dict[str, str]:
    return {n: v for n, v in request.headers.items() if n.startswith("x-amz-meta-")}


def _kind(method: str, path: str, key: str, query: dict[str, str]) -> str:
    if path == AGENT_PATH:
        return "agent"
    if path.startswith("/latest/"):
        return "metadata"
    if "uploads" in query:
        return "begin" if method == "POST" else "uploads"
    if "uploadId" in query:
        return {"PUT": "part", "POST": "complete", "DELETE": "abort"}[method]
    return method.lower() if key else {"GET": "list", "POST": "sts"}[method]


class _Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def log_message(self, *_: object) -> None:
        pass

    def _read(self) -> Request:
        path, _, query_text = self.path.partition("?")
        query = dict(urllib.parse.parse_qsl(query_text, keep_blank_values=True))
        headers = {name.lower(): value for name, value in self.headers.items()}
        bucket, is_virtual, _ = headers["host"].partition(".localhost")
        key = urllib.parse.unquote(path[1:])
        if not is_virtual:
            bucket, _, key = key.partition("/")
        body = self.rfile.read(int(headers.get("content-length", 0)))
        return Request(_kind(self.command, path, key, query), bucket, key, query, headers, body)

    def _serve(self) -> None:
        mock = self.server.mock
        request = self._read()
        healed = mock.healed
        fault = mock.verdict(request)
        self.close_connection = fault in (DROP, HANG, LOSE_ANSWER, CUT)
        if fault == HANG:
            healed.wait()
        if fault in (DROP, HANG):
            return
        answer = fault if isinstance(fault, Answer) else mock.answer(self.command, self.path,
                                                                     request)
        if fault == LOSE_ANSWER:
            return
        sent = answer.body[:len(answer.body) // 2] if fault in (CUT, HALF) else answer.body
        self.send_response(answer.status)
        for name, value in answer.headers.items():
            self.send_header(name, value)
        self.send_header("Content-Length", str(len(answer.body if fault == CUT else sent)))
        self.end_headers()
        self.wfile.write(sent)

    do_GET = do_PUT = do_POST = do_DELETE = _serve


class _Server(http.server.ThreadingHTTPServer):
    def handle_error(self, request: object, client_address: object) -> None:
        if not isinstance(sys.exc_info()[1], OSError):  # clients get killed
            super().handle_error(request, client_address)


class S3Mock(S3Server):
    """One bucket. Tests may read and change `objects`, `uploads` and the fields below them.

    `tls`: the paths of a certificate and its key.
    """

    def __init__(self, tls: tuple[str, str] | None = None) -> None:
        self.objects: dict[str, bytes] = {}
        self.uploads: dict[str, Upload] = {}
        self.counts: collections.Counter[str] = collections.Counter()  # of requests, by kind
        self.last: Request | None = None
        self.choose: Callable[[Request], Fault] = lambda request: None
        self.page_size = 1000
        self.keys = {ACCESS_KEY: (SECRET_KEY, "")}  # with their secret key and session token
        self.web_token = "web.identity+token"
        self.role_seconds = 3600
        self.instance_role = "backup+role@etcd"  # empty: the instance has none
        self.part_bytes_min = 5 << 20
        self.versioned = False  # whether answers name a version, as with Object Lock
        self.checks_digests = True
        self.healed = threading.Event()
        self._sessions: set[str] = set()  # of the metadata service
        self._metadata: dict[str, dict[str, str]] = {}
        self._planned: dict[str, list[Fault]] = collections.defaultdict(list)
        self._lock = threading.RLock()
        self._server = _Server(("127.0.0.1", 0), _Handler)
        self._server.mock = self
        if tls:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(*tls)
            self._server.socket = context.wrap_socket(self._server.socket, server_side=True)
        self.port = self._server.server_address[1]
        self.endpoint = f"{'https' if tls else 'http'}://127.0.0.1:{self.port}"
        threading.Thread(target=self._server.serve_forever, args=(0.02,), daemon=True).start()

    def fail(self, kind: str, fault: Fault, times: int = 1) -> None:
        """The next requests of this kind meet the fault. None lets one pass."""
        with self._lock:
            self._planned[kind] += [fault] * times

    def heal(self) -> None:
        """Ends all faults, and closes the connections that hang."""
        with self._lock:
            self._planned.clear()
            self.choose = lambda request: None
            self.healed.set()
            self.healed = threading.Event()

    def stop(self) -> None:
        self.heal()
        self._server.shutdown()
        self._server.server_close()

    def verdict(self, request: Request) -> Fault:
        with self._lock:
            self.counts[request.kind] += 1
            self.last = request
            planned = self._planned[request.kind]
            return planned.pop(0) if planned else self.choose(request)

    def answer(self, method: str, target: str, request: Request) -> Answer:
        with self._lock:
            if request.kind == "sts":
                return self._sts(request)
            if request.kind == "agent":
                known = request.headers.get("authorization") == self.web_token
                return self._role_as_json() if known else Answer(400, str(request.headers).encode())
            if request.kind == "metadata":
                return self._instance(method, target, request)
            if refusal := self._check(method, target, request):
                return refusal
            if request.bucket != BUCKET:
                return error(404, "NoSuchBucket", "The specified bucket does not exist")
            if "uploadId" in request.query and request.query["uploadId"] not in self.uploads:
                return error(404, "NoSuchUpload")
            return getattr(self, "_" + request.kind)(request)

    def _check(self, method: str, target: str, request: Request) -> Answer | None:
        headers = request.headers
        found = re.fullmatch(r"AWS4-HMAC-SHA256 Credential=([^/]+)/(\S+), SignedHeaders=(\S+), "
                             r"Signature=(\w+)", headers.get("authorization", ""))
        if not found or found[1] not in self.keys:
            return error(403, "InvalidAccessKeyId", f"unknown: {found and found[1]}")
        secret, token = self.keys[found[1]]
        if headers.get("x-amz-security-token", "") != token:
            return error(400, "InvalidToken", f"not valid: {headers.get('x-amz-security-token')}")
        quote = urllib.parse.quote
        canonical = "\n".join([
            method, quote(urllib.parse.unquote(target.partition("?")[0])),
            "&".join(f"{n}={quote(v, safe='')}" for n, v in sorted(request.query.items())),
            *(f"{name}:{headers[name]}" for name in found[3].split(";")), "", found[3],
            hashlib.sha256(request.body).hexdigest()])
        signature = b"AWS4" + secret.encode()
        for part in [*found[2].split("/"), "\n".join([
                "AWS4-HMAC-SHA256", headers["x-amz-date"], found[2],
                hashlib.sha256(canonical.encode()).hexdigest()])]:
            signature = hmac.digest(signature, part.encode(), "sha256")
        if signature.hex() != found[4]:
            return error(403, "SignatureDoesNotMatch", canonical)
        digest = base64.b64encode(hashlib.md5(request.body).digest()).decode()
        if method == "PUT" and self.checks_digests and headers.get("content-md5") != digest:
            return error(400, "BadDigest")
        return None

    def _new_role(self, token_field: str) -> dict[str, str]:
        key, secret, token = (uuid.uuid4().hex for _ in range(3))
        self.keys[key] = (secret, token)
        return {"AccessKeyId": key, "SecretAccessKey": secret, token_field: token,
                "Expiration": _moment(time.time() + self.role_seconds)}

    def _role_as_json(self) -> Answer:
        return Answer(body=json.dumps(self._new_role("Token"), indent=2).encode())

    def _instance(self, method: str, target: str, request: Request) -> Answer:
        """Version 2 alone: each GET needs the token of a session."""
        if (method, target) == ("PUT", "/latest/api/token"):
            seconds = int(request.headers.get("x-aws-ec2-metadata-token-ttl-seconds", 0))
            if not 0 < seconds <= 21600:
                return Answer(400)
            self._sessions.add(session := uuid.uuid4().hex + "==")
            return Answer(body=session.encode())
        if method != "GET" or request.headers.get("x-aws-ec2-metadata-token") not in self._sessions:
            return Answer(401)
        role = target.removeprefix("/latest/meta-data/iam/security-credentials/")
        if not self.instance_role or role not in ("", self.instance_role):
            return Answer(404)
        return self._role_as_json() if role else Answer(body=self.instance_role.encode())

    def _sts(self, request: Request) -> Answer:
        form = dict(urllib.parse.parse_qsl(request.body.decode()))
        if form["WebIdentityToken"] != self.web_token:
            return _document(_xml("ErrorResponse", _xml(
                "Error", Code="InvalidIdentityToken", Message=form["WebIdentityToken"])), 400)
        given = _xml("Credentials", **self._new_role("SessionToken"))
        return _document(_xml(form["Action"] + "Response", _xml(form["Action"] + "Result", given)))

    def _list(self, request: Request) -> Answer:
        after = request.query.get("start-after", "")
        if token := request.query.get("continuation-token"):
            if after:  # as S3Proxy answers
                return _document(_xml("Error", Code="InvalidArgument"), 400)
            after = bytes.fromhex(token.removeprefix("+/= ")).decode()
        keys = sorted(key for key in self.objects
                      if key.startswith(request.query.get("prefix", "")) and key > after)
        page = keys[:self.page_size]
        more = {"NextContinuationToken": "+/= " + page[-1].encode().hex()} if keys != page else {}
        return _document(_xml(
            "ListBucketResult", *(_xml("Contents", Key=k, Size=len(self.objects[k])) for k in page),
            IsTruncated=str(bool(more)).lower(), **more))

    def _get(self, request: Request) -> Answer:
        if request.key not in self.objects:
            return error(404, "NoSuchKey", "The specified key does not exist.")
        data = self.objects[request.key]
        first, last = map(int, request.headers["range"].removeprefix("bytes=").split("-"))
        if first >= len(data):
            return error(416, "InvalidRange")
        piece = data[first:last + 1]
        return Answer(206, piece, {
            "ETag": f'"{hash(data)}"', **self._metadata.get(request.key, {}),
            **({"x-amz-version-id": "1"} if self.versioned else {}),
            "Content-Range": f"bytes {first}-{first + len(piece) - 1}/{len(data)}"})

    def _put(self, request: Request) -> Answer:
        self.objects[request.key] = request.body
        self._metadata[request.key] = _metadata_of(request)
        return Answer(headers={"ETag": _etag(request.body)})

    def _delete(self, request: Request) -> Answer:
        self.objects.pop(request.key, None)
        return Answer(204)

    def _begin(self, request: Request) -> Answer:
        name = "+" + uuid.uuid4().hex
        self.uploads[name] = Upload(request.key, _metadata_of(request), time.time(), {})
        return _document(_xml("InitiateMultipartUploadResult", UploadId=name))

    def _part(self, request: Request) -> Answer:
        upload = self.uploads[request.query["uploadId"]]
        upload.parts[int(request.query["partNumber"])] = request.body
        return Answer(headers={"ETag": _etag(request.body)})

    def _complete(self, request: Request) -> Answer:
        upload = self.uploads[request.query["uploadId"]]
        listed = [(int(part.findtext("{*}PartNumber")), part.findtext("{*}ETag"))
                  for part in ElementTree.fromstring(request.body)]
        if listed != [(number, _etag(data)) for number, data in sorted(upload.parts.items())]:
            return error(400, "InvalidPart")
        parts = [upload.parts[number] for number, _ in listed]
        if any(len(part) < self.part_bytes_min for part in parts[:-1]):
            return error(400, "EntityTooSmall")
        if len(set(map(len, parts[:-1]))) > 1 or len(parts[-1]) > len(parts[0]):  # as R2 does
            return error(400, "InvalidPart", "All non-trailing parts must have the same length.")
        self.objects[upload.key] = b"".join(parts)
        self._metadata[upload.key] = upload.metadata
        del self.uploads[request.query["uploadId"]]
        return _document(_xml("CompleteMultipartUploadResult", Key=upload.key))

    def _abort(self, request: Request) -> Answer:
        del self.uploads[request.query["uploadId"]]
        return Answer(204)

    def _uploads(self, request: Request) -> Answer:
        after = (request.query.get("key-marker", ""), request.query.get("upload-id-marker", ""))
        found = sorted((upload.key, name) for name, upload in self.uploads.items()
                       if upload.key.startswith(request.query.get("prefix", ""))
                       and (upload.key, name) > after)
        page = found[:self.page_size]
        more = dict(zip(["NextKeyMarker", "NextUploadIdMarker"], page[-1])) if found != page else {}
        return _document(_xml(
            "ListMultipartUploadsResult",
            *(_xml("Upload", Key=key, UploadId=name, Initiated=_moment(self.uploads[name].begun))
              for key, name in page), IsTruncated=str(bool(more)).lower(), **more))
