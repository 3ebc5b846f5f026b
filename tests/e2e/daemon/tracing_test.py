"""Spans of a member, as a collector gets them."""

import http.client
import signal
import tempfile
import threading
import time
import unittest
import uuid
from pathlib import Path

import grpc

import api
import case
import certificates
import collectors
import http_pages
import member

CALLER = "b7ad6b7169203331"
WRITE = ["queue", "sync", "quorum", "apply"]
READ = ["queue", "quorum", "apply"]
ALWAYS = "--distributed-tracing-sampling-rate=1000000"


def new_trace(flags="01"):
    """Its id, and the metadata of a call in it."""
    trace = uuid.uuid4().hex
    return trace, [("traceparent", f"00-{trace}-{CALLER}-{flags}"), ("tracestate", "a=b")]


class TracingTest(case.ProcessesTest):
    kind = collectors.OwnCollector

    def setUp(self):
        self.port = member.free_port()
        self.flags = ["--enable-distributed-tracing",
                      f"--distributed-tracing-address=127.0.0.1:{self.port}"]

    def collect(self, **options):
        self.collector = self.kind(self.port, **options)
        self.addCleanup(self.collector.stop)

    def traced(self, call, request, **options):
        trace, metadata = new_trace()
        call(request, metadata=metadata, **options)
        return trace

    def whole(self, trace):
        """The spans of a trace; that of the call comes last."""
        self.until("the call's span",
                   lambda: any(span.parent == CALLER for span in self.collector.spans(trace)))
        return self.collector.spans(trace)

    def assert_trace(self, trace, method, name, attributes, waits):
        *inner, operation, call = self.whole(trace)
        self.assertEqual((call.name, call.fields["kind"], call.fields["traceState"]),
                         ("etcdserverpb." + method, "SPAN_KIND_SERVER", "a=b"))
        self.assertEqual((operation.name, operation.parent, operation.attributes),
                         (name, call.id, attributes))
        self.assertEqual([(span.name, span.parent, span.fields.get("status")) for span in inner],
                         [(wait, operation.id, None) for wait in waits])
        moments = [call.begin, operation.begin,
                   *(moment for span in inner for moment in (span.begin, span.end)),
                   operation.end, call.end]
        self.assertEqual(moments, sorted(moments))
        self.assertAlmostEqual(call.begin / 1e9, time.time(), delta=3600)

    def counter(self, of, name):
        return http_pages.metric(http_pages.fetch(of.port, "/metrics")[2],
                                 f"etcdd_tracing_spans_{name}_total")


class WithEveryCollector:
    def test_requests_have_the_spans_of_etcd_and_their_waits(self):
        self.collect()
        one = self.member(*self.flags, "--distributed-tracing-instance-id=m1").start()
        client = self.client(one)
        ranged = {"range_begin": "a", "range_end": "b", "rev": 0, "limit": 5, "count_only": False}
        get = api.RangeRequest(key=b"a", range_end=b"b", limit=5)
        txn = api.TxnRequest(compare=[{"key": b"c"}], success=[
            {"request_range": {"key": b"r"}}, {"request_put": {"key": b"p", "lease": 7}}])
        client.grant(60, 7)
        for method, request, name, attributes, waits in [
                ("KV/Put", api.PutRequest(key=b"a\xff\n", value=b"hush"),
                 "put", {"key": r"a\xff\x0a"}, WRITE),
                ("KV/Range", get, "range", {**ranged, "keys_only": False}, READ),
                ("KV/Range", api.RangeRequest(key=b"a", range_end=b"b", limit=5, serializable=True),
                 "range", {**ranged, "keys_only": False}, []),
                ("KV/RangeStream", get, "range_streaming", ranged, READ),
                ("KV/DeleteRange", api.DeleteRangeRequest(key=b"x"),
                 "delete_range", {"range_begin": "x", "range_end": ""}, WRITE),
                ("KV/Txn", txn, "txn",
                 {"compare_first_key": "c", "success_first_key": "r", "success_first_type": "range",
                  "success_first_lease": 7, "compare_len": 1, "success_len": 2, "failure_len": 0,
                  "read_only": False}, WRITE),
                ("KV/Compact", api.CompactionRequest(revision=2),
                 "compact", {"rev": 2, "is_physical": False}, WRITE),
                ("Lease/LeaseRevoke", api.LeaseRevokeRequest(ID=7),
                 "lease_revoke", {"id": 7}, WRITE)]:
            trace, metadata = new_trace()
            reply = getattr(client, method.split("/")[1])(request, metadata=metadata)
            if method == "KV/RangeStream":
                list(reply)
            self.addCleanup(self.assert_trace, trace, method, name, attributes, waits)
        trace, metadata = new_trace()
        lease = client.LeaseGrant(api.LeaseGrantRequest(TTL=9), metadata=metadata).ID
        self.assert_trace(trace, "Lease/LeaseGrant", "lease_grant", {"id": lease, "ttl": 9}, WRITE)
        spans = self.collector.spans()
        self.assertEqual(spans[0].resource, {"service.name": "etcd", "service.instance.id": "m1"})
        self.assertEqual(len({span.id for span in spans}), len(spans))
        self.assertNotIn("hush", str(self.collector.requests))
        self.until("the counter", lambda: self.counter(one, "exported") == len(spans))

    def test_a_write_without_a_majority_shows_what_it_waits_for(self):
        self.collect()
        # The leader must not step down while the test waits.
        cluster = self.started(2, *self.flags, "--election-timeout=5000")
        leader = self.leader_of(cluster)
        follower, = (m for m in cluster.members if m is not leader)
        put = api.PutRequest(key=b"k")
        *inner, _, _ = self.whole(self.traced(self.clients[follower].Put, put))
        self.assertEqual([span.name for span in inner if span.name != "sync"], READ)

        follower.signal(signal.SIGSTOP)
        trace, metadata = new_trace()
        with self.assertRaises(grpc.RpcError):
            self.clients[leader].Put(put, metadata=metadata, timeout=2)
        stuck, _, call = self.whole(trace)[-3:]
        self.assertEqual((stuck.name, stuck.fields["status"]["code"]),
                         ("quorum", "STATUS_CODE_ERROR"))
        self.assertIn(call.attributes["rpc.response.status_code"],
                      ["DEADLINE_EXCEEDED", "CANCELLED"])


class OwnCollectorTest(TracingTest):
    test_requests = WithEveryCollector.test_requests_have_the_spans_of_etcd_and_their_waits

    def test_a_stream_has_a_span_for_each_request_while_it_is_open(self):
        self.collect()
        client = self.client(self.member(*self.flags).start())
        client.grant(60, 7)
        trace, metadata = new_trace()
        renewals = api.Stream(client.LeaseKeepAlive, metadata=metadata)
        watches = api.Stream(client.Watch, metadata=metadata)
        for stream, request in [(renewals, api.LeaseKeepAliveRequest(ID=7)),
                                (renewals, api.LeaseKeepAliveRequest(ID=8)),
                                (watches, api.WatchRequest(create_request={"key": b"w"}))]:
            stream.send(request)
            next(stream.call)
        self.until("three spans", lambda: len(self.collector.spans(trace)) == 3)
        self.assertEqual([(span.name, span.attributes) for span in self.collector.spans(trace)], [
            ("lease_renew", {"id": 7}), ("lease_renew", {"id": 8}),
            ("watch", {"key": "w", "range_end": "", "start_rev": 0, "progress_notify": False,
                       "prev_kv": False, "fragment": False})])
        for stream in renewals, watches:
            stream.close_sending()
            stream.call.cancel()
        self.until("the spans of both calls", lambda: len(self.collector.spans(trace)) == 5)

    def test_the_parent_decides_before_the_rate(self):
        self.collect()
        for flags, roots in ([], 0), ([ALWAYS], 1):
            self.collector.requests.clear()
            one = self.member(*self.flags, *flags).start()
            client = self.client(one)
            client.put(b"no parent", b"")
            client.Put(api.PutRequest(key=b"not sampled"), metadata=new_trace("00")[1])
            trace, metadata = new_trace()
            gateway = http.client.HTTPConnection(one.endpoint)
            gateway.request("POST", "/v3/kv/put", '{"key": "aw=="}',
                            {"Grpc-Metadata-" + name: value for name, value in metadata})
            self.assertEqual(gateway.getresponse().status, 200)
            gateway.close()
            self.assert_trace(trace, "KV/Put", "put", {"key": "k"}, WRITE)
            self.assertEqual([span.parent for span in self.collector.spans() if "/" in span.name],
                             [""] * roots + [CALLER])


class VariablesTest(TracingTest):
    def start(self, *flags, **variables):
        """The names of `variables` lack their OTEL_."""
        one = self.member(*self.flags, *flags)
        one.environment = {"OTEL_" + name: str(value)
                           for name, value in {"BSP_SCHEDULE_DELAY": 10, **variables}.items()}
        return one.start()

    def put(self, one, key=b"k"):
        return self.traced(self.client(one).Put, api.PutRequest(key=key))

    def collect_calls(self):
        """Returns a list that gets the headers and the remaining seconds of each export."""
        self.collect()
        calls = []
        self.collector.before = lambda context: calls.append(
            (dict(context.invocation_metadata()), context.time_remaining()))
        return calls

    def bad_variables(self, one):
        return [line["variable"].removeprefix("OTEL_") for line in one.log()
                if line["msg"] == "a tracing variable has a bad value"]

    def test_the_collector_gets_headers_the_resource_and_the_member(self):
        calls = self.collect_calls()
        one = self.start(
            "--name=m7", SERVICE_NAME="other", TRACES_SAMPLER="always_off",
            EXPORTER_OTLP_ENDPOINT=f"https://127.0.0.1:{member.free_port()}",
            RESOURCE_ATTRIBUTES=" a = x%2Cy+z ,b=1,b=2=3,c=5%,d=%ff,,service.name=other,"
                                "service.instance.id=i",
            EXPORTER_OTLP_HEADERS="x-general=1", EXPORTER_OTLP_COMPRESSION="gzip",
            EXPORTER_OTLP_TRACES_HEADERS="Authorization = Basic%20a+b== ,x-raw-bin=%00%ff,")
        call = self.whole(self.put(one))[-1]
        self.assertEqual(call.resource, {"a": "x,y+z", "b": "2=3", "c": "5%", "d": r"\xff",
                                         "service.name": "etcd", "service.instance.id": "i"})
        self.assertEqual([call.attributes[name]
                          for name in ("etcdd.member.name", "server.address", "server.port")],
                         ["m7", one.host, one.port])
        headers = {name: value for name, value in calls[0][0].items() if name != "user-agent"}
        self.assertEqual(headers, {"authorization": "Basic a+b==", "x-raw-bin": b"\0\xff"})
        self.assertEqual(self.bad_variables(one), [])

    def test_bad_values_are_ignored_and_no_header_is_logged(self):
        calls = self.collect_calls()
        bad = ["hush", "=hush", "Bearer hush=", "a=hush%", "a=hush%0ab", "a=hush%ff", "a!=hush",
               "grpc-timeout=hush", "te=hush", ":path=hush"]
        one = self.start("--log-level=debug", BSP_MAX_EXPORT_BATCH_SIZE=0, BSP_MAX_QUEUE_SIZE="1k",
                         EXPORTER_OTLP_HEADERS=",".join([*bad, "good=hush"]))
        self.whole(self.put(one))
        self.assertEqual(set(calls[0][0]), {"good", "user-agent"})
        self.assertCountEqual(self.bad_variables(one), [
            *["EXPORTER_OTLP_HEADERS"] * len(bad), "BSP_MAX_EXPORT_BATCH_SIZE",
            "BSP_MAX_QUEUE_SIZE"])
        self.collector.before = lambda context: context.abort(
            grpc.StatusCode.UNAUTHENTICATED, "hush is no token")
        self.put(one)
        self.until("the warning", lambda: "UNAUTHENTICATED" in one.log_text())
        self.assertNotIn("hush", one.log_text())

    def test_batches_and_attributes_keep_to_their_limits(self):
        calls = self.collect_calls()
        one = self.start(BSP_SCHEDULE_DELAY=3_600_000, BSP_MAX_EXPORT_BATCH_SIZE=3,
                         EXPORTER_OTLP_TIMEOUT=900_000, BSP_EXPORT_TIMEOUT=600_000,
                         ATTRIBUTE_COUNT_LIMIT=2, ATTRIBUTE_VALUE_LENGTH_LIMIT=1,
                         SPAN_ATTRIBUTE_VALUE_LENGTH_LIMIT=3)
        *_, put, call = self.whole(self.put(one, "/éé/secret".encode()))
        self.assertEqual((put.attributes, len(call.attributes)), ({"key": "/éé"}, 2))
        self.assertEqual(len(calls), 2)  # of six spans
        self.assertAlmostEqual(calls[0][1], 600, delta=100)

    def test_gzip_is_used(self):
        self.collect(options=[("grpc.compression_enabled_algorithms_bitset", 1)])  # none
        one = self.start(EXPORTER_OTLP_COMPRESSION="gzip", RESOURCE_ATTRIBUTES="a=" + "a" * 500)
        self.put(one)
        self.until("the refusal", lambda: "'gzip' is disabled" in one.log_text())

    def test_certificates_turn_tls_on(self):
        authority = certificates.Authority(self.enterContext(tempfile.TemporaryDirectory()))
        certificate, key = authority.issue("both")
        self.collect(tls=grpc.ssl_server_credentials(
            [(Path(key).read_bytes(), Path(certificate).read_bytes())],
            Path(authority.ca).read_bytes(), require_client_auth=True))
        self.whole(self.put(self.start(
            EXPORTER_OTLP_CERTIFICATE=authority.ca, EXPORTER_OTLP_CLIENT_KEY=key,
            EXPORTER_OTLP_TRACES_CLIENT_CERTIFICATE=certificate)))

    def test_a_bad_certificate_sends_nothing_in_the_clear(self):
        self.collect()
        for name, path, bad in [("CERTIFICATE", __file__ + ".absent", 1),
                                ("CERTIFICATE", __file__, 0), ("CLIENT_KEY", __file__, 0)]:
            one = self.start(EXPORTER_OTLP_TIMEOUT=200, **{"EXPORTER_OTLP_" + name: path})
            self.put(one)
            self.until("spans are lost", lambda one=one: self.counter(one, "dropped") > 0)
            self.assertEqual(len(self.bad_variables(one)), bad)
        self.assertEqual(self.collector.requests, [])


class RealCollectorTest(WithEveryCollector, TracingTest):
    kind = collectors.RealCollector


class TroubleTest(TracingTest):
    def test_without_a_collector_spans_are_counted_until_one_comes(self):
        one = self.member(*self.flags, ALWAYS).start()
        client = self.client(one)
        puts = 2500  # with six spans each: more than the queue holds
        for _ in range(puts // 100):
            for put in [client.Put.future(api.PutRequest(key=b"k")) for _ in range(100)]:
                put.result()
        self.assertGreaterEqual(self.counter(one, "dropped"), 6 * puts - 8192 - 1024)
        warning = "the tracing collector takes no spans; they are dropped until it does"
        one.wait_for_log(warning)
        self.collect()
        self.until("all spans are sent or lost",
                   lambda: self.counter(one, "dropped") + self.counter(one, "exported") == 6 * puts)
        self.whole(self.traced(client.Put, api.PutRequest(key=b"k")))
        one.wait_for_log("the tracing collector takes spans again")
        self.assertEqual(one.messages().count(warning), 1)

    def test_a_passing_failure_is_repeated_and_a_refusal_is_not(self):
        self.collect()
        answers = [lambda context: context.abort(grpc.StatusCode.INVALID_ARGUMENT, "no"),
                   lambda context: context.abort(grpc.StatusCode.UNAVAILABLE, "later"),
                   lambda context: 0, lambda context: 1]
        self.collector.before = lambda context: answers.pop(0)(context)
        one = self.member(*self.flags, ALWAYS).start()
        client = self.client(one)
        for dropped, exported in (1, 0), (1, 1), (2, 1):
            client.status()
            self.until("the counters", lambda expected=(dropped, exported): expected == (
                self.counter(one, "dropped"), self.counter(one, "exported")))
        self.assertEqual(answers, [])

    def test_a_collector_that_hangs_holds_up_neither_requests_nor_the_stop(self):
        self.collect()
        called, released = threading.Event(), threading.Event()
        self.addCleanup(released.set)
        self.collector.before = lambda context: called.set() or released.wait() and 0
        one = self.member(*self.flags, ALWAYS).start()
        client = self.client(one)
        self.until("an export", lambda: client.put(b"k", b"") and called.is_set())
        client.put(b"k", b"")
        self.assertEqual(one.terminate(), 0)


if __name__ == "__main__":
    unittest.main()
