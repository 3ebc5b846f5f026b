"""Random requests of every kind to a cluster of two members of etcd and two of etcdd: all hold the
same, and answer the same.

  mixed_requests_test.py                          etcd 3.7; some seconds
  mixed_requests_test.py --seconds 600 3.5 3.6    so long for each of these releases
  mixed_requests_test.py --seed 7 --trace 3.5     prints every request
  mixed_requests_test.py --pause-ms 100           waits between requests, to leave room for others

What changes something goes to one member. What only reads, and what that member refuses, goes to
all of them at once, and the answers must be equal. Every few requests HashKV is compared, now and
then everything that can be read: keys, events, leases, alarms, users, roles, members.

Exit code 77: etcd cannot be built here (build_etcd.sh).
"""

import collections
import random
import sys
import time

import evidence
import masks
import member
import mixed_case
import mixed_requests
import seeds
import wire
from chaos_case import TICKS
from mixed_case import ETCD_FLAGS, OURS, MixedCase, kind_of
from mixed_requests import NOBODY, ROOT, Request
from wire import rpc

_SECONDS = mixed_case.option("--seconds", 20)
_SEED = mixed_case.option("--seed", seeds.choose())
_PAUSE_MS = mixed_case.option("--pause-ms", 0)
_TRACE = "--trace" in sys.argv
# Passwords are hashed often here, no token may end by itself, and nobody is killed.
_FLAGS = ("--bcrypt-cost", "4", "--auth-token-ttl", "100000", "--unsafe-no-fsync")
# Answers that say nothing of the request: it is to be sent again.
_PASSING = ("leader changed", "request timed out", "no leader", "too many requests", "connection")
# Of those that depend on what the member has seen of the others.
_LOCAL = ("unhealthy", "re-configuration failed", "learner is not ready", "can only promote")
# What may differ between etcd's answer and etcdd's.
_MASKS = ("values to mask always", "KV-026", "KV-022, KV-026", "KV-051", "LEASE-012", "LEASE-013",
          "MAINT-001", "ERR-011")
# Clients of etcdd see the API of 3.7 also beside an older etcd.
_OLDER_MASKS = (*_MASKS, "KV-007", "KV-027", "KV-021", "MAINT-028, MAINT-029")


class MixedRequestsTest(MixedCase):
    def test_random_requests(self):
        self.seed = _SEED
        print(f"seed {self.seed}", flush=True)
        self.rng = random.Random(self.seed)
        cluster = self.started(2, *TICKS, *ETCD_FLAGS, *_FLAGS, kind=kind_of(self.release))
        self.etcds = list(cluster.members)
        for _ in range(2):
            self.add(cluster, member.Member, (*OURS, *_FLAGS))
        self.all = list(cluster.members)
        self.wires = {m: wire.Client(m.endpoint) for m in self.all}
        for client in self.wires.values():
            self.addCleanup(client.close)
        self.source = mixed_requests.Source(self.rng, self.release)
        self.source.members = [self.clients[m].status().header.member_id for m in self.all]
        self.tokens = {}
        self.begun = time.monotonic()
        self.last = collections.deque(maxlen=30)
        self.all_have_all = False  # what was acknowledged is applied everywhere
        self.compared_up_to = self.source.store.revision
        try:
            self.go_on(time.monotonic() + _SECONDS)
        except BaseException:
            print("\n".join(self.last), f"\nseed {self.seed}", flush=True)
            for m in self.all:  # why a member raised the alarm CORRUPT, if one did
                print(m.name, [line for line in m.log() if line["level"] != "info" and
                               "corrupt" in line.get("caller", "")][-3:])
                if not m.alive():
                    print(m.name, "has ended:", m.log_text()[-3000:])
            raise
        for m in self.all:
            self.no_panic(m)

    def go_on(self, until):
        sent = 0
        while time.monotonic() < until:
            time.sleep(_PAUSE_MS / 1000)
            sent += 1
            if self.rng.random() < 0.03:
                self.burst()
            else:
                self.send(self.source.next())
            if sent % 10 == 0:
                self.same_keys()
            if sent % 100 == 0:
                self.same_everything()
        print(f"etcd {self.minor}: {sent} requests, revision {self.source.store.revision}",
              flush=True)

    def note(self, text):
        text = f"{time.monotonic() - self.begun:.2f} {text}"
        self.last.append(text)
        evidence.note(text)
        if _TRACE:
            print(text, flush=True)

    # --- sending

    def login(self, who):
        """What goes with the requests of this user."""
        if not self.source.auth_on or who is NOBODY:
            return None
        if who not in self.tokens:
            for password in "one", "two", "":
                answer = self.settled(self.all[0], "Authenticate", rpc.AuthenticateRequest(
                    name=who, password=password))
                if answer.ok:
                    self.tokens[who] = [("token", answer.reply.token)]
                    break
        return self.tokens.get(who)

    def settled(self, m, name, body, login=None):
        """The member's answer, once it is one about the request."""
        over = member.deadline()
        while True:
            answer = self.wires[m].call(name, body, login)
            if answer.ok or over() or not any(word in answer.text for word in _PASSING):
                return answer
            time.sleep(0.1)

    def as_root(self, m, name, body):
        answer = self.settled(m, name, body, self.login(ROOT))
        if "invalid auth token" in answer.text:
            self.tokens.pop(ROOT, None)
            answer = self.settled(m, name, body, self.login(ROOT))
        self.assertTrue(answer.ok, f"{name} at {m.name}: {answer}")
        return answer.reply

    def send(self, request):
        if request.name == "AuthEnable":
            self.prepare_root()
        able = [m for m in self.all if m not in self.etcds or not request.only_etcdd]
        if request.reads_only():
            self.note(f"all: {request}")
            self.ask_all(request, able)
            return
        self.all_have_all = False
        first = self.rng.choice(able)
        if request.name == "MoveLeader":
            first = self.leader()
        leases = None
        for again in False, True:
            if again:  # so that the member knows all that others have acknowledged
                leases = self.leases(first)
            answer = self.settled(first, request.name, request.body, self.login(request.who))
            self.note(f"{first.name}: {request}{answer.code} {answer.text}")
            if answer.ok:
                self.source.learn(request, answer.reply)
                if request.name in ("AuthEnable", "AuthDisable"):
                    self.tokens = {}
                if request.name == "UserChangePassword":
                    self.tokens.pop(request.body.name, None)
                return
            if "invalid auth token" in answer.text:
                self.tokens.pop(request.who, None)
                return
            if "revoke the permission, then grant it" in answer.text:
                return  # only etcdd refuses it (docs/reference/compatibility.md)
        if request.name != "MoveLeader" and not any(word in answer.text for word in _LOCAL):
            self.ask_all(request, able, leases)

    def leases(self, m):
        """None if the member does not tell them."""
        self.all_have_all = False
        self.barrier()
        answer = self.settled(m, "LeaseLeases", rpc.LeaseLeasesRequest(), self.login(ROOT))
        return {lease.ID for lease in answer.reply.leases} if answer.ok else None

    def has_lease_expired(self, before, request):
        """Whether one of these leases is gone, and not because of the request."""
        left = self.leases(self.all[0])
        revoked = {request.body.ID} if request.name == "LeaseRevoke" else set()
        return None not in (before, left) and bool(before - left - revoked)

    def leader(self):
        for m in self.all:
            status = self.as_root(m, "Status", rpc.StatusRequest())
            if status.leader == status.header.member_id:
                return m
        return self.all[0]

    def prepare_root(self):
        for name, body in (
                ("UserAdd", rpc.AuthUserAddRequest(name=ROOT, password=mixed_requests.PASSWORD)),
                ("RoleAdd", rpc.AuthRoleAddRequest(name=ROOT)),
                ("UserGrantRole", rpc.AuthUserGrantRoleRequest(user=ROOT, role=ROOT))):
            self.settled(self.all[0], name, body)

    def burst(self):
        """Changes that several members propose at the same time."""
        begun = []
        self.all_have_all = False
        for _ in range(self.rng.randrange(2, 12)):
            request = self.source.write()
            able = [m for m in self.all if m not in self.etcds or not request.only_etcdd]
            m = self.rng.choice(able)
            self.note(f"{m.name}, in a burst: {request}")
            begun.append((request, self.wires[m].start(request.name, request.body,
                                                       self.login(request.who))))
        for request, call in begun:
            answer = call.answer()
            if answer.ok:
                self.source.learn(request, answer.reply)

    # --- comparing

    def ask_all(self, request, members, leases=None):
        """The same answer from each. Keys that differ at one revision fail at once, and so does a
        stale read. Another difference counts once it stays: leases end meanwhile, and a member may
        be a moment behind. `leases`: those that existed when one member refused this write. If one
        has ended since, the write may succeed."""
        difference = "no answer"
        for pause in 0, 0.1, 0.5, 1, 2:
            if pause:
                time.sleep(pause)
                self.all_have_all = False
            login = self.login(request.who)
            self.barrier()
            if request.name.startswith("Member"):  # raft drops a change beside another one
                answers = [self.wires[m].call(request.name, request.body, login) for m in members]
            else:
                calls = [self.wires[m].start(request.name, request.body, login) for m in members]
                answers = [call.answer() for call in calls]
            if request.name == "Range" and not request.body.serializable:
                for m, answer in zip(members, answers):
                    if answer.ok:
                        self.assertGreaterEqual(answer.reply.header.revision,
                                                self.source.store.revision,
                                                f"a stale read at {m.name}: {request}")
            if any(word in answer.text for answer in answers for word in _PASSING):
                continue
            granted = [] if request.reads_only() else [a.reply for a in answers if a.ok]
            for reply in granted:
                self.source.learn(request, reply)
            difference = self.difference(request, dict(zip(members, answers)))
            if difference is None:
                return answers[0]
            if granted:
                # A lease that has just ended may have been granted again by this request.
                if (any("lease" in answer.text for answer in answers) or
                        self.has_lease_expired(leases, request)):
                    return answers[0]
                break
            if request.name in ("Range", "Txn") and all(answer.ok for answer in answers) and len(
                    {answer.reply.header.revision for answer in answers}) == 1:
                break
        self.fail(f"{request}{difference}")

    def difference(self, request, answers):
        store = self.source.store
        context = masks.Context(store.revision, store.compacted)
        ours = [m for m in answers if m not in self.etcds]
        reference = next((m for m in answers if m not in ours), None) or ours[0]
        for m, answer in answers.items():
            if isinstance(answer.reply, rpc.LeaseTimeToLiveResponse):
                answer.reply.keys[:] = sorted(answer.reply.keys)  # in the leader's order
            rules = _OLDER_MASKS if self.minor != "3.7" and m in ours else _MASKS
            text = masks.difference(request.body, answers[reference], answer, context, rules)
            if self.minor != "3.7" and answer.ok and (
                    request.name == "Downgrade" or getattr(request.body, "role", "") == ROOT):
                continue  # "3.5.0" or "3.5"; AUTH-018
            if self.minor != "3.7" and request.name == "Txn" and not (
                    answer.ok or answers[reference].ok):
                continue  # etcdd looks at permissions first
            if text is not None:
                return f"{reference.name} and {m.name}: {text}"
        return None

    def barrier(self):
        """All members have applied what was acknowledged."""
        if self.all_have_all:
            return
        read = rpc.RangeRequest(key=b"\0", count_only=True)
        known = self.source.store.revision
        calls = [self.wires[m].start("Range", read, self.login(ROOT)) for m in self.all]
        for m, call in zip(self.all, calls):
            answer = call.answer()
            if answer.ok:
                self.assertGreaterEqual(answer.reply.header.revision, known,
                                        f"a stale read at {m.name}")
            else:  # also when an alarm forbids to read
                answer = self.settled(m, "AuthStatus", rpc.AuthStatusRequest(), self.login(ROOT))
            header = getattr(answer.reply, "header", None)
            if header is not None:
                self.source.store.revision = max(self.source.store.revision, header.revision)
        self.all_have_all = True

    def same_keys(self):
        if any(kind == rpc.CORRUPT for _, kind in self.source.alarms):
            return
        self.barrier()
        revision = self.source.store.revision
        over = member.deadline()
        while True:
            hashes = self.until(f"revision {revision} everywhere", lambda: self.hashes(revision))
            ours = {found for m, found in zip(self.all, hashes) if m not in self.etcds}
            # With no key alive, etcd's hash includes what its compaction has yet to remove.
            if len(set(hashes)) == 1 or len(ours) > 1 or over():
                break
            time.sleep(0.05)
        self.assertEqual(len(set(hashes)), 1, f"{hashes} at {revision}")

    def hashes(self, revision):
        found = [self.hash_at(m, revision) for m in self.all]
        # Once a compaction has ended, a member gives for its revision the hash from before it.
        return None not in found and len({compacted for _, compacted in found}) == 1 and found

    def same_everything(self):
        if any(kind == rpc.CORRUPT for _, kind in self.source.alarms):
            return
        answer = self.ask_all(Request("LeaseLeases", rpc.LeaseLeasesRequest()), self.all)
        self.source.store.leases = {lease.ID for lease in answer.reply.leases}
        for lease in self.source.store.leases:
            self.ask_all(Request("LeaseTimeToLive", rpc.LeaseTimeToLiveRequest(
                ID=lease, keys=True)), self.all)
        for name, body in (("Range", rpc.RangeRequest(key=b"\0", range_end=b"\0")),
                           ("Alarm", rpc.AlarmRequest()),
                           ("MemberList", rpc.MemberListRequest(linearizable=True)),
                           ("AuthStatus", rpc.AuthStatusRequest())):
            self.ask_all(Request(name, body), self.all)
        for user in self.ask_all(Request("UserList", rpc.AuthUserListRequest()),
                                 self.all).reply.users:
            self.ask_all(Request("UserGet", rpc.AuthUserGetRequest(name=user)), self.all)
        for role in self.ask_all(Request("RoleList", rpc.AuthRoleListRequest()),
                                 self.all).reply.roles:
            self.ask_all(Request("RoleGet", rpc.AuthRoleGetRequest(role=role)), self.all)
        alarms = self.as_root(self.all[0], "Alarm", rpc.AlarmRequest()).alarms
        self.assertNotIn(rpc.CORRUPT, [each.alarm for each in alarms], "a member raised it")
        self.same_events()

    def same_events(self):
        """Of all revisions since the last time."""
        self.barrier()
        last = self.source.store.revision
        first = max(self.compared_up_to, self.source.store.compacted) + 1
        self.compared_up_to = last
        if first > last:
            return
        login = self.login(ROOT)
        histories = [self.events(m, first, last, login) for m in self.all]
        for m, history in zip(self.all, histories):
            for one, other in zip(histories[0], history):
                self.assertEqual(one, other, f"events of {self.all[0].name} and {m.name}")
            self.assertEqual(len(history), len(histories[0]))

    def events(self, m, first, last, login):
        stream = self.wires[m].stream("Watch", login)
        stream.send(rpc.WatchRequest(create_request=rpc.WatchCreateRequest(
            key=b"\0", range_end=b"\0", start_revision=first, prev_kv=True)))
        found = []
        try:
            for reply in stream:
                self.assertFalse(reply.canceled, f"{m.name}, from {first}: {reply}")
                found += [event for event in reply.events if event.kv.mod_revision <= last]
                if reply.events and reply.events[-1].kv.mod_revision >= last:
                    return found
        finally:
            stream.cancel()
        return found


if __name__ == "__main__":
    mixed_case.main(MixedRequestsTest)
