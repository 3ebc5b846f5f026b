"""Patroni with etcdd behind it: PostgreSQL keeps a primary whatever is killed."""

import shutil
import tempfile
import time

import psycopg2

import ground

import certificates
import etcdctl
import polling
import postgres
from case import ProcessesTest


class PatroniTest(ProcessesTest):
    """Two nodes and the steps that all set-ups must master."""

    def nodes(self, store):
        """Two nodes, the first of them primary, the second in step with it."""
        self.pair = [postgres.Node(name, store, scope="test") for name in ("one", "two")]
        for node in self.pair:
            self.addCleanup(node.stop)
        one, two = self.pair
        one.start()
        self.wait_for(one, "master")
        one.sql("CREATE TABLE kept (i int)")
        two.start()
        self.wait_for(two, "replica")
        self.in_step()
        return one, two

    def until_true(self, what, condition):
        """Waits for it; a failure shows the end of both logs."""
        def with_logs():
            return what + "".join(f"\n\n{node.name}:\n{node.log()[-3000:]}" for node in self.pair)
        polling.until(with_logs, condition, postgres.PATIENCE_SECONDS, pause_seconds=0.1,
                      ignored=psycopg2.Error)

    def wait_for(self, node, role):
        self.until_true(f"{node.name} is {role}", lambda: node.role() == role)

    def in_step(self):
        """Something that the primary writes now arrives at the other node."""
        primary = next(node for node in self.pair if node.role() == "master")
        primary.sql("INSERT INTO kept SELECT count(*) FROM kept")
        rows = primary.sql("SELECT count(*) FROM kept")
        for node in self.pair:
            self.until_true(f"{node.name} has {rows}",
                            lambda node=node: node.sql("SELECT count(*) FROM kept") == rows)

    def kill_and_return(self, primary, other):
        """The primary dies, the other takes over, the dead one returns as its replica."""
        primary.kill()
        begin = time.monotonic()
        self.wait_for(other, "master")
        took = time.monotonic() - begin
        print(f"a new primary after {took:.1f} s, lease {postgres.LEASE_SECONDS} s", flush=True)
        other.sql("INSERT INTO kept VALUES (-1)")
        primary.start()
        self.wait_for(primary, "replica")
        self.in_step()

    def switch(self, primary, other):
        """An orderly change of roles."""
        self.wait_for(other, "replica")  # PostgreSQL answers before Patroni knows that it runs
        primary.control("switchover", "--leader", primary.name, "--candidate", other.name,
                        "--force")
        self.wait_for(other, "master")
        self.wait_for(primary, "replica")
        self.in_step()

    def outlasts_the_lease(self, primary, other):
        """The roles stay as they are for longer than the lease of the primary. Patroni renews it
        once in a cycle, and a cycle takes at least a second."""
        enough = primary.cycles_as_leader() + postgres.LEASE_SECONDS + 2
        led = other.cycles_as_leader()
        self.until_true(f"{primary.name} keeps the lock",
                        lambda: primary.cycles_as_leader() >= enough)
        self.assertEqual(other.cycles_as_leader(), led, other.log()[-3000:])
        self.wait_for(primary, "master")
        self.wait_for(other, "replica")
        self.in_step()

    def test_one_member(self):
        m = self.member().start()
        one, two = self.nodes({"hosts": [m.endpoint]})
        self.assertEqual(one.faults() + two.faults(), [])
        self.kill_and_return(one, two)
        self.switch(two, one)
        # Shorter than the lease: the primary stays, and its log goes on after the connection broke.
        m.kill()
        m.start()
        self.outlasts_the_lease(one, two)
        self.assertTrue([line for line in one.faults() + two.faults() if " ERROR: " in line],
                        "faults() must see the error of the broken connection")
        self.switch(one, two)
        self.assertEqual(m.errors(), [])

    def test_three_members_of_which_one_dies(self):
        cluster = self.started(3)
        one, two = self.nodes({"hosts": [m.endpoint for m in cluster.members]})
        dead = self.leader_of(cluster)
        dead.kill()
        self.outlasts_the_lease(one, two)
        self.kill_and_return(one, two)
        dead.start()
        self.switch(two, one)
        self.no_errors(cluster)

    def test_ten_voter_restarts_beside_a_standby(self):
        """Patroni takes any URL from the member list, and keeps it for as long as it answers."""
        cluster = self.cluster(4, "--initial-cluster-state=auto")
        *voters, standby = cluster.members
        standby.args.append("--standby")
        cluster.start()
        one, two = self.nodes({"hosts": [m.endpoint for m in voters]})
        for restart in range(10):
            voter = voters[restart % len(voters)]
            voter.terminate()
            cycles = one.cycles_as_leader()
            self.until_true("a cycle without that voter", lambda: one.cycles_as_leader() > cycles)
            voter.start()
        self.assertNotIn("demot", one.log().lower())
        self.assertEqual((one.role(), two.role(), two.cycles_as_leader()), ("master", "replica", 0))
        self.in_step()

    def test_tls_with_client_certificates(self):
        scratch = tempfile.mkdtemp(prefix="etcdd-e2e-")
        self.addCleanup(shutil.rmtree, scratch)
        authority = certificates.Authority(scratch)
        certificate, key = authority.issue("member")
        client, client_key = authority.issue("patroni")
        postgres.give(scratch)
        m = self.member("--cert-file", certificate, "--key-file", key, "--client-cert-auth",
                        "--trusted-ca-file", authority.ca)
        m.client_scheme = "https"
        m.launch()
        m.wait_for_log("serving client traffic securely")
        one, two = self.nodes({"hosts": [m.endpoint], "protocol": "https", "cacert": authority.ca,
                               "cert": client, "key": client_key})
        self.assertEqual(one.faults() + two.faults(), [])
        self.kill_and_return(one, two)
        self.switch(two, one)
        self.assertEqual(m.errors(), [])

    def as_root(self, m, *commands):
        for command in commands:
            result = etcdctl.Etcdctl(m.endpoint, "--user=root:secret").run(*command.split())
            self.assertEqual(result.code, 0, (command, result))

    def nodes_with_a_password(self, m):
        """Their user may touch nothing but Patroni's keys."""
        self.as_root(m, "user add root:secret", "user grant-role root root", "role add patroni",
                     "role grant-permission patroni readwrite --prefix /service/",
                     "user add patroni:pass", "user grant-role patroni patroni", "auth enable")
        return self.nodes({"hosts": [m.endpoint], "username": "patroni", "password": "pass"})

    def test_a_failover_after_the_password_was_rotated(self):
        m = self.member("--allow-etcd34-clients").start()
        one, two = self.nodes_with_a_password(m)
        self.as_root(m, "user add second:new", "user grant-role second patroni")
        for node in one, two:
            node.reload(username="second", password="new")
        self.outlasts_the_lease(one, two)
        self.as_root(m, "user delete patroni")
        self.outlasts_the_lease(one, two)
        self.kill_and_return(one, two)

    def test_authentication(self):
        """Tokens that end all the time."""
        m = self.member("--auth-token-ttl", "3", "--allow-etcd34-clients").start()
        one, two = self.nodes_with_a_password(m)
        self.kill_and_return(one, two)
        m.kill()  # With it go the tokens.
        m.start()
        self.outlasts_the_lease(two, one)
        self.switch(two, one)
        self.assertEqual(m.errors(), [])


if __name__ == "__main__":
    ground.main()
