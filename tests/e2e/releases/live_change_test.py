"""The procedure of docs/reference/migration-rules.md, "Rolling migration", with authentication
on and under load: three members of etcd become members of etcdd in place, and are replaced by etcd
again. Users and roles change after each member.

  live_change_test.py                                 etcd 3.7, once, at 200 puts a second
  live_change_test.py --slow --rounds 10 3.5 3.6 3.7  at 1,000 puts a second, with etcd's timeouts

It prints the pauses of writes; with --slow, beside those of etcd's own rolling restart.
"""

import collections
import os
import shutil
import statistics
import tempfile
import time

import grpc

import api
import logins
import mixed_case
from application import Application
from chaos_case import SLOW
from mixed_case import ETCD_FLAGS, MixedCase, kind_of

_ROUNDS = mixed_case.option("--rounds", 1)
# One of twenty is a Txn.
_WRITES_PER_SECOND = 1100 if SLOW else 220
# The long form has etcd's defaults, so that the pauses are those that users see.
_TIMES = ("--heartbeat-interval", "100", "--election-timeout", "1000" if SLOW else "2000")


class LiveChangeTest(MixedCase):
    def setUp(self):
        super().setUp()
        secret = self.enterContext(tempfile.NamedTemporaryFile(buffering=0))
        secret.write(os.urandom(32).hex().encode())
        # Signed tokens hold on every member, whichever program made them.
        self.flags = (*ETCD_FLAGS, *_TIMES, "--snapshot-count", "2000" if SLOW else "400",
                      "--bcrypt-cost", "4",
                      "--auth-token", f"jwt,priv-key={secret.name},sign-method=HS256,ttl=10h")
        self.etcd = kind_of(self.release, verifies=False)
        self.three = self.started(3, *self.flags, kind=self.etcd)
        first = self.clients[self.three.members[0]]
        logins.turn_on(first, "alice")
        self.root = logins.log_in(first, "root")
        self.load = Application(self.three.members, self.root, logins.log_in(first, "alice"),
                                _WRITES_PER_SECOND)
        self.addCleanup(self.load.stop)
        self.guests = 0
        for m in self.three.members:
            self.renew(m)

    def renew(self, m):
        self.clients[m] = self.client(m, timeout_seconds=10, metadata=self.root)

    def stop(self, m):
        self.load.members.remove(m)
        self.assertEqual(m.terminate(), 0, m.log_text()[-4000:])
        self.no_panic(m)
        self.clients.pop(m).close()

    def serve(self, m):
        self.renew(m.start())
        self.load.members.append(m)

    def restart_etcd(self, m):
        self.stop(m)
        self.serve(m)
        return m

    def to_etcdd(self, old):
        self.stop(old)
        heir = self.heir(old)
        heir.args += self.flags
        self.three.members[self.three.members.index(old)] = heir
        self.serve(heir)
        return heir

    def back_to_etcd(self, old):
        old_id = self.clients[old].status().header.member_id
        self.stop(old)
        self.three.forget(old)
        shutil.rmtree(old.data_dir)
        self.unlist(self.three.members, old_id, self.root)
        new = self.announce(self.three, self.etcd, self.flags, self.root, votes=True)
        self.serve(new)
        return new

    def replace_guest(self, through):
        """A new user with a role takes the place of the previous one, on all members alike."""
        client = self.clients[through]
        previous, guest = f"guest{self.guests}", f"guest{self.guests + 1}"
        logins.add_user(client, guest, self.root)
        if self.guests > 0:
            client.UserDelete(api.message("AuthUserDeleteRequest")(name=previous), timeout=10,
                              metadata=self.root)
            client.RoleDelete(api.message("AuthRoleDeleteRequest")(role=previous), timeout=10,
                              metadata=self.root)
        self.guests += 1
        # A signed token ends with any change of users.
        self.load.alice = logins.log_in(client, "alice")
        self.load.root = self.root = logins.log_in(client, "root")
        for m in self.three.members:
            self.clients[m].close()
            self.renew(m)
            there = self.clients[m]
            users = there.UserList(b"", timeout=10, metadata=self.root).users
            roles = there.RoleList(b"", timeout=10, metadata=self.root).roles
            self.assertEqual((list(users), list(roles)),
                             (["alice", guest, "root"], ["alice", guest]))
            with api.Client(m.endpoint, metadata=logins.log_in(there, guest)) as own:
                own.get(guest.encode())
                self.assert_code(grpc.StatusCode.PERMISSION_DENIED, "denied", own.get, b"alice")

    def each_member(self, step):
        """Returns the longest pause."""
        began = time.monotonic()
        for m in list(self.three.members):
            changed = step(m)
            self.load.writer.wait_for(201)
            self.replace_guest(changed)
            with self.load.comparing:
                self.until("hashes", lambda: self.compare(self.three.members) or True)
        return self.load.writer.longest_gap(since=began)

    def test_there_and_back(self):
        pauses = collections.defaultdict(list)
        for_comparison = [self.restart_etcd] if SLOW else []
        for _ in range(_ROUNDS):
            for step in *for_comparison, self.to_etcdd, self.back_to_etcd:
                pauses[step.__name__].append(self.each_member(step))
            self.load.check(self.until)
        self.until("a compaction", lambda: self.load.compactions > 0)
        print(f"\netcd {self.release}, {_ROUNDS} rounds: {self.load.writer.count()} writes, "
              f"{self.load.writer.rate():.0f} a second, {self.load.compactions} compactions")
        for name, seconds in pauses.items():
            print(f"{name}: longest pause of a round: median {statistics.median(seconds):.2f} s, "
                  f"at most {max(seconds):.2f} s", flush=True)


if __name__ == "__main__":
    mixed_case.main(LiveChangeTest)
