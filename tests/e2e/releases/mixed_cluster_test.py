"""A running cluster of etcd becomes one of etcdd, member by member, and one of etcd again, while
clients go on (docs/reference/migration-rules.md, "Rolling migration").

  mixed_cluster_test.py                    etcd 3.7; two minutes
  mixed_cluster_test.py 3.5 3.6 3.7        these releases
  mixed_cluster_test.py --slow 3.5 3.6 3.7 ten rounds, and longer lives
  mixed_cluster_test.py --outstanding 64   so many more writes at a time

Exit code 77: etcd cannot be built here (build_etcd.sh).
"""

import random
import subprocess
import threading

import grpc

import api
import backup_case
import flood as flooding
import logins
import member
import mixed_case
from chaos_case import SLOW, STEADY_TICKS
from mixed_case import ETCD_FLAGS, LONG_LOG_ENTRIES, OURS, MixedCase, kind_of, kind_under_load

_ROUNDS = mixed_case.option("--rounds", 10 if SLOW else 1)
_OUTSTANDING = mixed_case.option("--outstanding", 4)


class Household:
    """Leases that are kept alive through whichever member answers: none may end early."""

    def __init__(self, members):
        self.members = members  # shared with the load
        self.lost = []
        self.rounds = 0
        self._over = threading.Event()
        self._thread = threading.Thread(target=self._run, daemon=True)
        self._thread.start()

    def _run(self):
        turn = 0
        kept = {}  # lease -> when it was granted, in rounds
        while not self._over.wait(0.2):
            members = list(self.members)
            turn += 1
            try:
                with api.Client(members[turn % len(members)].endpoint, timeout_seconds=5) as client:
                    if len(kept) < 5:
                        kept[client.grant(30).ID] = self.rounds
                    stream = api.Stream(client.LeaseKeepAlive, timeout=5)
                    for lease in list(kept):
                        stream.send(api.LeaseKeepAliveRequest(ID=lease))
                        if next(stream).TTL <= 0:
                            self.lost.append(lease)
                            del kept[lease]
                    stream.cancel()
                    self.rounds += 1
            except (grpc.RpcError, StopIteration):
                continue

    def stop(self):
        self._over.set()
        self._thread.join()


class MixedClusterTest(MixedCase):
    def replace_all(self, cluster, load, kind, args):
        for old in list(cluster.members):
            new = self.add(cluster, kind, args)
            self.assertIn("applied snapshot", new.messages())
            load.joined(new)
            load.progress(50)
            self.compare(cluster.members)
            load.left(old)
            self.remove(cluster, old)
            load.progress(50)
            self.compare(cluster.members)

    def test_there_and_back_under_load(self):
        etcd = kind_under_load(self.release)
        cluster, load = self.chaos(3, *ETCD_FLAGS, kind=etcd)
        if self.minor == "3.5":
            self.fill(cluster.members[0])
        load.progress(600)  # more than the log keeps
        household = Household(load.members)
        self.addCleanup(household.stop)
        flood = flooding.Flood(load.members, outstanding=_OUTSTANDING)
        self.addCleanup(flood.stop)
        for number in range(_ROUNDS):
            self.replace_all(cluster, load, member.Member, OURS)
            self.assertEqual({self.version_of(m) for m in cluster.members}, {f"{self.minor}.0"})
            self.replace_all(cluster, load, etcd, ETCD_FLAGS)
            print(f"round {number + 1}: {flood.count + load.acknowledged()} writes", flush=True)
        print(f"{flood.stop():.0f} writes a second beside the load", flush=True)
        self.assertEqual(flood.lost(self.clients[cluster.members[0]]), [])
        household.stop()
        self.assertEqual(household.lost, [])
        self.assertGreater(household.rounds, 10)
        for m in cluster.members:  # they live with all that etcdd has said in their log
            m.kill()
            m.start()
            self.renew(m)
        self.finish(cluster, load)

    def fill(self, m):
        for begin in range(0, LONG_LOG_ENTRIES + 600, 200):
            for put in [self.clients[m].Put.future(api.PutRequest(key=b"fill", value=b"%d" % i))
                        for i in range(begin, begin + 200)]:
                put.result(20)

    def test_in_place(self):
        """Each member goes on as etcdd with its own data; then the cluster leaves etcd's rules."""
        cluster, load = self.chaos(3, *ETCD_FLAGS, kind=kind_under_load(self.release))
        self.assertIn("3 of 3 members run etcd", self.next_step(cluster.members))
        self.until("a failed command stops the tool", lambda: "exit code 3" in self.migrate(
            cluster.members, "--run", "exit 3").stderr)
        for old in self.named_by_the_tool(cluster.members):
            load.progress(50)
            self.assertEqual(old.terminate(), 0)
            heir = self.heir(old)
            heir.start()
            self.renew(heir)
            load.left(old)
            load.joined(heir)
            cluster.members[cluster.members.index(old)] = heir
            self.compare(cluster.members)
        said = self.next_step(cluster.members)
        if self.minor == "3.7":
            self.assertIn("It is done", said)
        else:
            self.assertIn("can still come back", said)
            for answer in "", "no\n":
                refused = self.migrate(cluster.members, "--finish", answer=answer)
                self.assertNotEqual(refused.returncode, 0)
                self.assertIn("cannot be undone", refused.stdout)
                self.assertIn("nothing was changed", refused.stderr)
            self.assertIn("can still come back", self.next_step(cluster.members))
            self.assertIn("etcdd's own version",
                          self.next_step(cluster.members, "--finish", answer="yes\n"))
        self.until("a version of its own", lambda: {
            self.version_of(m) for m in cluster.members} == {"3.7.0"})
        for m in cluster.members:
            self.assertEqual(m.terminate(), 0)
            self.restart(m)
        self.assertIn("It is done", self.next_step(cluster.members, "--finish"))
        self.finish(cluster, load)

    def named_by_the_tool(self, members):
        """Yields the members that `--run` names; its command ends when the caller goes on."""
        by_line = {f"{m.name} {m.peer_url}\n": m for m in members}
        over = member.deadline()
        while len(by_line) == len(members) and not over():  # it does not begin during an election
            with subprocess.Popen(
                    [backup_case.utl_binary(), "migrate-cluster", "--peer-urls",
                     members[0].peer_url, "--run", 'echo "$MEMBER_NAME $MEMBER_PEER_URL"; read ok'],
                    stdin=subprocess.PIPE, stdout=subprocess.PIPE, encoding="utf-8") as tool:
                for line in tool.stdout:
                    if " http://" in line:
                        yield by_line.pop(line)
                        print(file=tool.stdin, flush=True)
        self.assertEqual((tool.returncode, by_line), (0, {}))

    def next_step(self, members, *flags, answer=""):
        """What the operator's tool says, once it has no doubts."""
        def ask():
            said = self.migrate(members, *flags, answer=answer)
            last.append(said.stdout + said.stderr)
            return said.returncode == 0 and said.stdout
        last = []
        try:
            return self.until("migrate-cluster", ask)
        except AssertionError:
            self.fail(last[-1])

    def migrate(self, members, *flags, answer=""):
        urls = ",".join(m.peer_url for m in members)
        return subprocess.run([backup_case.utl_binary(), "migrate-cluster", "--peer-urls", urls,
                               *flags], input=answer, stdout=subprocess.PIPE,
                              stderr=subprocess.PIPE, encoding="utf-8", check=False, timeout=60)

    def test_each_leads_and_all_requests(self):
        """Two of etcd, two of etcdd: whoever leads, whoever is asked, all hold the same."""
        etcd = kind_of(self.release)
        self.ticks = STEADY_TICKS
        cluster = self.started(2, *self.ticks, *ETCD_FLAGS, kind=etcd)
        for _ in range(2):
            self.add(cluster, member.Member, OURS)
        members = list(cluster.members)
        ids = {self.clients[m].status().header.member_id: m for m in members}
        seed = 0
        for target, leader in ids.items():
            self.lead(members, target, leader)
            for m in members:
                seed += 1
                backup_case.live_through(self.clients[m], seed, 60 if SLOW else 25)
            self.compare(members)
        logins.turn_on(self.clients[members[2]], "alice")
        for m in members:
            self.use_as_alice(m, members)
        self.send_disputed(etcd=members[0], ours=members[2])
        self.change_users(members)
        for m in members:
            self.no_error(m)
            m.kill()
            m.start()
            self.renew(m)
        root = self.until("a login", lambda: logins.log_in(self.clients[members[0]], "root"))
        for m in members:
            self.clients[m] = self.client(m, timeout_seconds=10, metadata=root)
        facts = [self.clients[m].get(b"\0", range_end=b"\0") for m in members]
        self.assertEqual(len({reply.header.revision for reply in facts}), 1)
        self.assertEqual(len({len(self.clients[m].leases()) for m in members}), 1)

    def send_disputed(self, etcd, ours):
        """etcdd refuses a Txn that etcd might deny, and warns when etcd proposes it."""
        token = self.until("a login", lambda: logins.log_in(self.clients[ours], "alice"))
        txn = api.message("TxnRequest")(
            success=[dict(request_delete_range=dict(key=b"alice2", range_end=b"a"))])

        def refused():
            call = self.clients[ours].Txn.future(txn, timeout=10, metadata=token)
            return call.code() == grpc.StatusCode.FAILED_PRECONDITION and call.details()
        self.assertIn("ends before its key", self.until("a refusal", refused))
        self.until("etcd takes it", lambda: self.clients[etcd].Txn(txn, timeout=10, metadata=token))
        warning = ours.wait_for_log("members of etcd may apply a request differently")
        self.assertEqual(warning["user-name"], "alice")

    def change_users(self, members):
        """Users, roles and passwords change through all members; all know the same in the end."""
        rng = random.Random(5)
        root = self.until("a login", lambda: logins.log_in(self.clients[members[0]], "root"))
        changes = [
            ("UserAdd", "AuthUserAddRequest", lambda name: dict(name=name, password=name)),
            ("UserDelete", "AuthUserDeleteRequest", lambda name: dict(name=name)),
            ("UserChangePassword", "AuthUserChangePasswordRequest",
             lambda name: dict(name=name, password=name + "2")),
            ("RoleAdd", "AuthRoleAddRequest", lambda name: dict(name=name)),
            ("RoleDelete", "AuthRoleDeleteRequest", lambda name: dict(role=name)),
            ("UserGrantRole", "AuthUserGrantRoleRequest", lambda name: dict(user=name, role=name)),
            ("UserRevokeRole", "AuthUserRevokeRoleRequest",
             lambda name: dict(name=name, role=name)),
            ("RoleGrantPermission", "AuthRoleGrantPermissionRequest",
             lambda name: dict(name=name, perm=dict(permType=rng.randrange(3), key=b"k"))),
            ("RoleRevokePermission", "AuthRoleRevokePermissionRequest",
             lambda name: dict(role=name, key=b"k"))]
        done = 0
        for _ in range(1000 if SLOW else 150):
            call, request, fields = rng.choice(changes)
            message = api.message(request)(**fields(rng.choice(["u", "v", "w"])))
            client = self.clients[rng.choice(members)]
            try:
                getattr(client, call)(message, timeout=10, metadata=root)
                done += 1
            except grpc.RpcError as error:
                self.assertIn(error.code(), (grpc.StatusCode.FAILED_PRECONDITION,
                                             grpc.StatusCode.INVALID_ARGUMENT), error)
        self.assertGreater(done, 20)

        def known(m):
            client = self.clients[m]
            status = client.AuthStatus(api.message("AuthStatusRequest")(), timeout=10,
                                       metadata=root)
            users = client.UserList(api.message("AuthUserListRequest")(), timeout=10, metadata=root)
            return (status.authRevision, tuple(users.users))
        self.until("the same users everywhere", lambda: len({known(m) for m in members}) == 1)

    def lead(self, members, target, leader):
        move = api.message("MoveLeaderRequest")(targetID=target)

        def leads():
            now = self.leader_among(members)
            if now is not leader:
                self.clients[now].MoveLeader(move, timeout=10)
            return now is leader
        self.until(f"{leader.name} leads", leads)

    def use_as_alice(self, m, members):
        token = self.until("a login", lambda: logins.log_in(self.clients[m], "alice"))
        for other in members:
            client = self.clients[other]
            self.until("the token is known", lambda client=client: client.Put(
                api.PutRequest(key=b"alice1", value=b"v"), timeout=10, metadata=token))
            self.assert_code(grpc.StatusCode.PERMISSION_DENIED, "permission denied", client.Put,
                             api.PutRequest(key=b"other", value=b"v"), timeout=10, metadata=token)


if __name__ == "__main__":
    mixed_case.main(MixedClusterTest)
