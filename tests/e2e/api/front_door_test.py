"""Clients of many makes on one client URL: gRPC, HTTP/1.1, HTTP/2, WebSocket; plain and TLS."""

import base64
import gzip
import json
import os
import pathlib
import shutil
import socket
import subprocess
import tempfile
import unittest
import urllib.parse
import urllib.request

import grpc
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory

import api
import certificates
import curl
import member
import polling
from case import MemberTest


def run(*command, env=None):
    """(exit code, output, errors) of a program."""
    done = subprocess.run(command, capture_output=True, check=False,
                          env={**os.environ, **(env or {})}, timeout=member.PATIENCE_SECONDS)
    return done.returncode, done.stdout.decode(), done.stderr.decode()


class TlsMember:
    """A member whose clients must show a certificate; TLS on the loop or on threads of its own."""

    def __init__(self, test, io_threads=0):
        scratch = tempfile.mkdtemp(prefix="etcdd-e2e-")
        test.addCleanup(shutil.rmtree, scratch)
        authority = certificates.Authority(scratch)
        self.ca = authority.ca
        certificate, key = authority.issue("member")
        self.certificate, self.key = authority.issue("client")
        port = member.free_port()
        self.url = f"https://127.0.0.1:{port}"
        self.member = test.member(
            "--listen-client-urls", self.url, "--advertise-client-urls", self.url, "--cert-file",
            certificate, "--key-file", key, "--trusted-ca-file", authority.ca,
            "--client-cert-auth", "--io-threads", str(io_threads), port=port).start()

    def curl(self, path, *args, shown=True):
        identity = ["--cert", self.certificate, "--key", self.key] if shown else []
        return run("curl", "-sS", "--cacert", self.ca, *identity, *args, self.url + path)


class FrontDoorTest(MemberTest):

    @unittest.skipUnless(shutil.which("etcdctl"), "etcdctl is not installed")
    def test_etcdctl_with_a_client_certificate(self):
        m = TlsMember(self, io_threads=1)
        shown = ["--cert", m.certificate, "--key", m.key]
        def etcdctl(*args):
            return run("etcdctl", "--endpoints", m.url, "--cacert", m.ca, "--dial-timeout=20s",
                       "--command-timeout=20s", *args, env={"ETCDCTL_API": "3"})
        self.assertEqual(etcdctl(*shown, "put", "k", "v"), (0, "OK\n", ""))
        self.assertEqual(etcdctl(*shown, "get", "k"), (0, "k\nv\n", ""))
        self.assertNotEqual(etcdctl("--dial-timeout=1s", "--command-timeout=3s", "get", "k")[0], 0)
        self.assertEqual(m.member.errors(), [])

    def test_grpcio_with_a_client_certificate(self):
        read = lambda path: pathlib.Path(path).read_bytes()
        for io_threads in (0, 2):
            m = TlsMember(self, io_threads)
            identity = grpc.ssl_channel_credentials(read(m.ca), read(m.key), read(m.certificate))
            with grpc.secure_channel(m.url.removeprefix("https://"), identity) as channel:
                put = channel.unary_unary("/etcdserverpb.KV/Put")
                get = channel.unary_unary(
                    "/etcdserverpb.KV/Range",
                    response_deserializer=api.message("RangeResponse").FromString)
                value = os.urandom(1_000_000)
                put(api.PutRequest(key=b"k", value=value).SerializeToString(), timeout=20)
                got = get(api.RangeRequest(key=b"k").SerializeToString(), timeout=20)
                self.assertEqual(got.kvs[0].value, value)

    @unittest.skipUnless(shutil.which("curl"), "curl is not installed")
    def test_curl_over_every_protocol(self):
        """The same pages and routes over HTTP/1.1 and HTTP/2, whoever chooses."""
        plain = self.member().start()
        tls = TlsMember(self, io_threads=0)
        threaded = TlsMember(self, io_threads=2)
        version = ["-w", "\n%{http_version} %{http_code}"]
        def arguments(path, protocol):
            if protocol.startswith("tls"):
                m = tls if protocol == "tls" else threaded
                return ["--cacert", m.ca, "--cert", m.certificate, "--key", m.key, m.url + path]
            return [protocol, f"http://{plain.endpoint}{path}"]
        def ask(path, protocol, *args):
            return run("curl", "-sS", *version, *args, *arguments(path, protocol))[1]
        for protocol, spoken in (("--http1.1", "1.1"), ("--http2-prior-knowledge", "2"),
                                 ("tls", "2"), ("tls on threads", "2")):
            with self.subTest(protocol):
                self.assertEqual(ask("/health", protocol),
                                 '{"health":"true","reason":""}\n' + spoken + " 200")
                self.assertIn('"etcdserver":"3.7.', ask("/version", protocol))
                self.assertIn("\netcd_server_has_leader 1\n", ask("/metrics", protocol))
                self.assertTrue(ask("/nonsense", protocol).endswith(spoken + " 404"))
                body = '{"key":"Zm9v","value":"YmFy"}'
                self.assertIn('"revision"', ask("/v3/kv/put", protocol, "-d", body))
                self.assertIn('"YmFy"', ask("/v3/kv/range", protocol, "-d", '{"key":"Zm9v"}'))
                watch = "".join(curl.first_lines(
                    2, *arguments("/v3/watch", protocol), "-d",
                    '{"create_request":{"key":"Zm9v","start_revision":"1"}}'))
                self.assertIn('"created":true', watch)
                self.assertIn('"events":[', watch)
        for m in (tls, threaded):
            self.assertTrue(m.curl("/health", "--http1.1", *version)[1].endswith("1.1 200"))
            self.assertNotEqual(m.curl("/health", shown=False)[0], 0)
            self.assertEqual(m.member.errors(), [])
        self.assertEqual(plain.errors(), [])

    @unittest.skipUnless(shutil.which("curl"), "curl is not installed")
    def test_plain_and_tls_on_one_port(self):
        scratch = tempfile.mkdtemp(prefix="etcdd-e2e-")
        self.addCleanup(shutil.rmtree, scratch)
        authority = certificates.Authority(scratch)
        certificate, key = authority.issue("member")
        port = member.free_port()
        plain, tls = f"http://127.0.0.1:{port}", f"https://127.0.0.1:{port}"
        for urls in f"{plain},{tls}", f"{tls},{plain}":
            m = self.member("--listen-client-urls", urls, "--advertise-client-urls", urls,
                            "--cert-file", certificate, "--key-file", key, port=port).start()
            silent = socket.create_connection(("127.0.0.1", port))
            for url in plain, tls:
                for protocol in "--http1.1", "--http2-prior-knowledge":
                    got = run("curl", "-sS", "--cacert", authority.ca, protocol, url + "/health")
                    self.assertEqual(got[1], '{"health":"true","reason":""}', got)
            self.client(m).put(b"k", b"v")
            silent.close()
            self.assertEqual([(line["traffic"], line["address"]) for line in m.log()
                              if "traffic" in line], [("grpc+http", m.endpoint)] * 2)
            self.assertEqual(m.errors(), [])
            m.stop()
        # One for gRPC alone and one for pages alone are not the same.
        refused = self.member("--listen-client-urls", plain, "--listen-client-http-urls", tls,
                              "--cert-file", certificate, "--key-file", key, port=port).launch()
        self.assertEqual(refused.wait(), 1)
        self.assertIn("cannot bind both", refused.log_text())

    def test_http_on_urls_of_its_own(self):
        port = member.free_port()
        m = self.member("--listen-client-http-urls", f"http://127.0.0.1:{port}").start()
        page = lambda at: run("curl", "-sS", f"http://127.0.0.1:{at}/health")
        self.assertEqual(page(port)[1], '{"health":"true","reason":""}')
        self.assertNotEqual(page(m.port)[0], 0)
        self.client(m).put(b"k", b"v")
        with api.Client(f"127.0.0.1:{port}") as elsewhere:
            self.assert_code(grpc.StatusCode.UNIMPLEMENTED, "", elsewhere.put, b"k", b"v")
        served = [line["traffic"] for line in m.log() if "traffic" in line]
        self.assertEqual(served, ["grpc", "http"])

    def test_unix_sockets(self):
        scratch = tempfile.mkdtemp(prefix="etcdd-e2e-")
        self.addCleanup(shutil.rmtree, scratch)
        for name in ("client", "metrics", "peer"):
            path = f"{scratch}/{name}"
            self.assertLess(len(path), 100)
        self.member("--listen-metrics-urls", f"unix://{scratch}/metrics", "--listen-client-urls",
                    f"unix://{scratch}/client", "--listen-peer-urls", f"unix://{scratch}/peer",
                    ).start()
        for name, page in (("client", "/version"), ("metrics", "/health"), ("peer", "/members")):
            code, output, _ = run("curl", "-sSf", "--unix-socket", f"{scratch}/{name}",
                                  "http://localhost" + page)
            self.assertEqual(code, 0, name)
            self.assertIn(output[0], "[{")
        with api.Client(f"unix:{scratch}/client") as client:
            client.put(b"k", b"v")

    def test_reused_ports(self):
        """Two members on one client port: only when both say so."""
        first = self.member("--socket-reuse-port").start()
        self.member("--socket-reuse-port", port=first.port).start()
        self.assertEqual(self.member(port=first.port).run_to_end(), 1)

    # --- WebSocket

    def websocket(self, m, path, **options):
        try:
            import websocket
        except ImportError:
            self.skipTest("python3-websocket is not installed")
        made = websocket.create_connection(f"ws://{m.endpoint}{path}",
                                           timeout=member.PATIENCE_SECONDS, **options)
        self.addCleanup(made.close)
        return made

    def test_watch_by_websocket(self):
        m = self.member().start()
        watch = self.websocket(m, "/v3/watch")
        watch.send('{"create_request":{"key":"Zm9v"}}')
        self.assertTrue(json.loads(watch.recv())["result"]["created"])
        self.client(m).put(b"foo", b"bar")
        event = json.loads(watch.recv())["result"]["events"][0]
        self.assertEqual(base64.b64decode(event["kv"]["value"]), b"bar")
        watch.send('{"cancel_request":{"watch_id":"0"}}')
        self.assertTrue(json.loads(watch.recv())["result"]["canceled"])
        keepalive = self.websocket(m, "/v3/lease/keepalive")
        self.client(m).grant(60, 7)
        for _ in range(2):
            keepalive.send('{"ID":"7"}')
            self.assertEqual(json.loads(keepalive.recv())["result"]["TTL"], "60")
        get = self.websocket(m, "/v3/kv/range")
        get.send('{"key":"Zm9v"}')
        self.assertEqual(json.loads(get.recv())["kvs"][0]["value"], "YmFy")
        self.assertEqual(m.errors(), [])

    # --- tools

    def test_reflection(self):
        """All a client needs to know comes from the server itself: a put without .proto files."""
        m = self.member().start()
        question = api.message("grpc.reflection.v1.ServerReflectionRequest")
        answer = api.message("grpc.reflection.v1.ServerReflectionResponse")
        with grpc.insecure_channel(m.endpoint) as channel:
            def ask(version="v1", **fields):
                method = channel.stream_stream(
                    f"/grpc.reflection.{version}.ServerReflection/ServerReflectionInfo",
                    request_serializer=question.SerializeToString,
                    response_deserializer=answer.FromString)
                return next(method(iter([question(**fields)]), timeout=20))
            for version in ("v1", "v1alpha"):
                listed = ask(version, list_services="").list_services_response.service
                names = {service.name for service in listed}
                self.assertLessEqual({"etcdserverpb.KV", "v3lockpb.Lock", "grpc.health.v1.Health",
                                      f"grpc.reflection.{version}.ServerReflection"}, names)
            for name in names:
                self.assertTrue(ask(file_containing_symbol=name).HasField(
                    "file_descriptor_response"), name)
            self.assertEqual(ask(file_containing_symbol="no.such").error_response.error_code, 5)
            pool = descriptor_pool.DescriptorPool()
            files = ask(file_containing_symbol="etcdserverpb.KV.Put").file_descriptor_response
            for file in reversed(files.file_descriptor_proto):
                pool.Add(descriptor_pb2.FileDescriptorProto.FromString(file))
            put = pool.FindServiceByName("etcdserverpb.KV").FindMethodByName("Put")
            make = message_factory.MessageFactory(pool).GetPrototype
            channel.unary_unary("/etcdserverpb.KV/Put")(
                make(put.input_type)(key=b"k", value=b"v").SerializeToString(), timeout=20)
        self.assertEqual(self.client(m).value(b"k"), b"v")

    def test_health_service(self):
        m = self.member().start()
        response = api.message("grpc.health.v1.HealthCheckResponse")
        with grpc.insecure_channel(m.endpoint) as channel:
            check = channel.unary_unary("/grpc.health.v1.Health/Check")
            self.assertEqual(response.FromString(check(b"", timeout=20)).status, 1)
            watch = channel.unary_stream("/grpc.health.v1.Health/Watch")(b"", timeout=60)
            self.assertEqual(response.FromString(next(watch)).status, 1)
            page = run("curl", "-sS", f"http://{m.endpoint}/metrics")[1]
            self.assertIn('grpc_server_handled_total{grpc_code="OK",grpc_method="Check",'
                          'grpc_service="grpc.health.v1.Health",grpc_type="unary"} 1\n', page)
            m.signal(15)
            self.assertEqual(response.FromString(next(watch)).status, 2)

    def test_debug_pages(self):
        m = self.member("--enable-pprof").start()
        page = lambda of, path: run("curl", "-sS", f"http://{of.endpoint}{path}")[1]
        self.assertIn("perf", page(m, "/debug/pprof/"))
        self.assertIn('href="/debug/pprof/"', page(m, "/debug/pprof"))
        plain = self.member().start()
        self.assertEqual(page(plain, "/debug/pprof/"), "404 page not found\n")
        variables = json.loads(page(plain, "/debug/vars"))
        self.assertEqual(list(variables), ["file_descriptor_limit", "memory", "raft.status"])
        status = variables["raft.status"]
        self.assertEqual((status["raftState"], status["id"]), ("StateLeader", status["lead"]))
        self.assertEqual((status["vote"], status["leadtransferee"]), (status["id"], "0"))
        self.assertEqual(status["progress"][status["id"]]["state"], "StateReplicate")

    def test_metrics_are_compressed_for_those_who_ask(self):
        m = self.member().start()
        url = f"http://{m.endpoint}/metrics"
        with urllib.request.urlopen(url, timeout=20) as plain:
            size = len(plain.read())
        request = urllib.request.Request(url, headers={"Accept-Encoding": "gzip"})
        with urllib.request.urlopen(request, timeout=20) as packed:
            self.assertEqual(packed.headers["Content-Encoding"], "gzip")
            body = packed.read()
        self.assertLess(len(body), size / 4)
        self.assertIn(b"etcd_server_has_leader 1", gzip.decompress(body))

    @unittest.skipUnless(shutil.which("prometheus"), "prometheus is not installed")
    def test_prometheus_scrapes(self):
        m = TlsMember(self)
        port = member.free_port()
        config = os.path.join(m.member.scratch, "prometheus.yml")
        with open(config, "w", encoding="utf-8") as out:
            json.dump({"scrape_configs": [{
                "job_name": "etcdd", "scrape_interval": "1s", "scheme": "https",
                "tls_config": {"ca_file": m.ca, "cert_file": m.certificate, "key_file": m.key},
                "static_configs": [{"targets": [m.url.removeprefix("https://")]}]}]}, out)
        with open(os.path.join(m.member.scratch, "prometheus.log"), "wb") as log:
            process = subprocess.Popen(
                ["prometheus", f"--config.file={config}", f"--web.listen-address=127.0.0.1:{port}",
                 f"--storage.tsdb.path={m.member.scratch}/prometheus"], stdout=log, stderr=log)
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)
        query = urllib.parse.quote('etcd_server_has_leader{job="etcdd"}')

        def scraped():
            with urllib.request.urlopen(f"http://127.0.0.1:{port}/api/v1/query?query={query}",
                                        timeout=20) as reply:
                return json.load(reply)["data"]["result"]
        # Prometheus refuses requests while it starts.
        found = polling.until("a scrape", scraped, pause_seconds=0.1, ignored=OSError)
        self.assertEqual(found[0]["value"][1], "1")

    @unittest.skipUnless(shutil.which("promtool"), "promtool is not installed")
    def test_promtool_finds_fault_with_names_of_etcd_alone(self):
        m = self.member().start()
        with urllib.request.urlopen(f"http://{m.endpoint}/metrics", timeout=20) as reply:
            page = reply.read()
        checked = subprocess.run(["promtool", "check", "metrics"], input=page, capture_output=True,
                                 check=False, timeout=60)
        of_etcd = ("_total\" suffix", "base unit", "abbreviated", "non-histogram")
        for line in checked.stderr.decode().splitlines():
            self.assertTrue(line.startswith("etcd_") and any(text in line for text in of_etcd),
                            line)


if __name__ == "__main__":
    unittest.main()
