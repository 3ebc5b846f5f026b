"""A write of etcd's Go client takes effect at most once, and exactly once if it is acknowledged.

That client repeats a write by itself after some errors. Here it writes directly, through
`grpc-proxy` and through `gateway`, with a short deadline, a long one and none.
"""

import functools
import json
import pathlib
import signal
import subprocess
import tempfile
import unittest

import api
import http_pages
import logins
import member
from proxies import ProxyTest

BUILD_SCRIPT = pathlib.Path(__file__).resolve().parents[2] / "bench" / "etcd37.sh"
WRITERS = 3  # of one program
ROUTES = ("direct", "grpc-proxy", "gateway")
# On a busy machine, a leader may step down before a write arrives.
ROUNDS_MAX = 3


@functools.cache
def counter_program():
    return subprocess.check_output([BUILD_SCRIPT, "counter"], text=True).strip()


class Counter:
    """One process of tests/bench/etcd37/counter. `calls` has those that have ended."""

    def __init__(self, route, name, endpoints, login):
        self.route = route
        self.name = f"{route}-{name}"
        self.calls = []
        self._folder = tempfile.TemporaryDirectory(prefix="etcdd-counter-")
        self._output = pathlib.Path(self._folder.name, "calls")
        self._log = pathlib.Path(self._folder.name, "log")
        self._bytes_read = 0
        with self._output.open("wb") as output, self._log.open("wb") as log:
            self.process = subprocess.Popen([counter_program(), endpoints, self.name, *login],
                                            stdin=subprocess.PIPE, stdout=output, stderr=log)

    def read(self):
        assert not self.process.poll(), self._log.read_text()
        *lines, _ = self._output.read_bytes()[self._bytes_read:].split(b"\n")
        self._bytes_read += sum(len(line) + 1 for line in lines)
        self.calls += map(json.loads, lines)
        return self.calls

    def has_written_since(self, count):
        """Whether each writer has an acknowledged call after the first `count` calls."""
        return len({call["writer"] for call in self.read()[count:] if not call["error"]}) == WRITERS

    def finish(self):
        self.process.stdin.close()
        self.process.wait(member.PATIENCE_SECONDS)

    def stop(self):
        self.process.kill()
        self.finish()
        self._folder.cleanup()


def server_metric(m, name):
    return http_pages.metric(http_pages.fetch(m.port, "/metrics")[2], "etcd_server_" + name)


class AtMostOnceTest(ProxyTest):

    def start_cluster(self, *flags):
        self.members = self.started(3, *flags).members
        self.first = self.leader_among(self.members)
        self.others = [m for m in self.members if m is not self.first]

    def start_writers(self, *login):
        """On each route, one client reaches only the first leader, and one reaches all members."""
        one, everyone = self.first.endpoint, ",".join(m.endpoint for m in self.members)
        self.counters = []
        self.proxies_of_first = []
        for route in ROUTES:
            narrow, wide = one, everyone
            if route != "direct":
                self.proxies_of_first.append(self.proxy(one, route))
                narrow = self.proxies_of_first[-1].address
                wide = f"{narrow},{self.proxy(everyone, route).address}"
            for name, endpoints in ("one", narrow), ("all", wide):
                self.counters.append(Counter(route, name, endpoints, login))
                self.addCleanup(self.counters[-1].stop)
        self.await_writes()

    def await_writes(self, counters=None):
        """Until each writer is past the call that it has in flight."""
        counts = {counter: len(counter.read()) for counter in counters or self.counters}
        for counter, count in counts.items():
            self.until(f"{counter.name} writes", lambda: counter.has_written_since(count))

    def make_first_lead(self):
        leader = self.leader_among(self.members)
        if leader is not self.first:
            target = self.clients[self.first].status().header.member_id
            self.clients[leader].MoveLeader(api.message("MoveLeaderRequest")(targetID=target),
                                            timeout=20)
            self.await_writes()

    def signal_others(self, number):
        for m in self.others:
            m.signal(number)

    def block_writes(self):
        self.signal_others(signal.SIGSTOP)
        self.until("writes wait", lambda: (
            server_metric(self.first, "proposals_pending") >= len(ROUTES) * WRITERS
            or not server_metric(self.first, "is_leader")))

    def check(self, metadata=None):
        """Returns the calls that have ended, by route and with the `effects` of each."""
        calls = [(counter.route, call) for counter in self.counters for call in counter.read()]
        everything = api.RangeRequest(key=b"\0", range_end=b"\0")
        pairs = self.until("a read", lambda: self.clients[self.first].Range(
            everything, timeout=20, metadata=metadata)).kvs
        versions = {pair.key.decode(): pair.version for pair in pairs}
        by_route = {route: [] for route in ROUTES}
        for route, call in calls:
            by_route[route].append(dict(call, effects=versions.get(call["key"], 0)))
        wrong = [call for calls in by_route.values() for call in calls
                 if call["effects"] not in ((0, 1) if call["error"] else (1,))]
        if wrong:
            self.fail("wrong counts of effects:\n" + "\n".join(map(str, wrong)))
        return by_route

    def each_route_has(self, is_wanted, metadata=None):
        return all(any(map(is_wanted, calls)) for calls in self.check(metadata).values())

    def test_a_leader_is_lost_for_longer_than_the_request_timeout(self):
        self.start_cluster()
        self.start_writers()
        for _ in range(ROUNDS_MAX):
            self.make_first_lead()
            failed = server_metric(self.first, "proposals_failed_total")
            self.signal_others(signal.SIGSTOP)
            self.until("the writes time out", lambda: (
                server_metric(self.first, "proposals_failed_total") > failed
                and server_metric(self.first, "proposals_pending") == 0))
            # With only one of them, the next leader has the entries.
            self.others[0].signal(signal.SIGCONT)
            self.leader_among([self.first, self.others[0]])
            self.others[1].signal(signal.SIGCONT)
            self.await_writes()
            if self.each_route_has(lambda call: "timed out" in call["error"] and call["effects"]):
                return
        self.fail("some route had no write that timed out and took effect")

    def test_members_and_proxies_stop_with_writes_in_flight(self):
        self.start_cluster()
        self.start_writers()
        self.assertEqual(self.first.terminate(), 0)
        self.first.start()
        self.await_writes()

        # These writes are in the log, and cannot commit before the stop.
        for _ in range(ROUNDS_MAX):
            self.make_first_lead()
            self.block_writes()
            self.assertEqual(self.first.terminate(), 0)
            self.others[0].signal(signal.SIGCONT)
            self.first.start()
            self.others[1].signal(signal.SIGCONT)
            self.await_writes()
            if self.each_route_has(lambda call: call["error"] and call["effects"]):
                break
        else:
            self.fail("some route had no write that failed and took effect")

        # The same for the proxies. Some of their clients have another proxy to repeat a call at.
        self.make_first_lead()
        self.block_writes()
        for proxy in self.proxies_of_first:
            proxy.terminate()
        self.signal_others(signal.SIGCONT)
        self.await_writes([counter for counter in self.counters if counter.name.endswith("all")])
        for counter in self.counters:
            counter.finish()
        self.check()

    def change_users_during_writes(self, token_flag):
        self.start_cluster("--bcrypt-cost=4", "--auth-token=" + token_flag)
        admin = self.clients[self.first]
        logins.turn_on(admin)
        self.start_writers("root", logins.PASSWORD)

        def change(method, **fields):
            getattr(admin, method)(api.METHODS[method].request(**fields), timeout=20,
                                   metadata=logins.log_in(admin, "root"))
            self.await_writes()

        for number in range(3):
            change("RoleAdd", name=f"role{number}")  # the writes in flight have an old revision
            change("UserChangePassword", name="root", password=logins.PASSWORD)  # the tokens end
            change("AuthDisable")
            admin.AuthEnable(api.message("AuthEnableRequest")(), timeout=20)
            self.await_writes()
        self.assertTrue(self.each_route_has(lambda call: call["attempts"] > 1 and not call["error"],
                                            logins.log_in(admin, "root")),
                        "some route had no write that the client repeated")

    def test_users_change_with_simple_tokens(self):
        self.change_users_during_writes("simple")

    def test_users_change_with_jwts(self):
        secret = self.enterContext(tempfile.NamedTemporaryFile())
        secret.write(b"a secret of thirty-two bytes or more")
        secret.flush()
        self.change_users_during_writes(f"jwt,sign-method=HS256,priv-key={secret.name}")


if __name__ == "__main__":
    unittest.main()
