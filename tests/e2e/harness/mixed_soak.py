"""The clients of mixed_soak_test.py. Each sends a few random requests at once, to any members and
as any users, so that changes of roles overtake writes and revocations."""

import collections
import concurrent.futures
import functools
import random
import time

import deep_txn
import generator
import logins
import shapes
import wire
from mixed_requests import ROOT, Request
from wire import rpc

_CLIENTS = 4
_USERS = ["u0", "u1", "u2"]
_ROLES = ["r0", "r1", "r2"]
# One range from each key, and none that is inverted: compatibility.md has the reasons.
_RANGES = [(b"\0", b"\0"), (b"a", b"b"), (b"b", b"\0"), (b"b/", b"b0"), (b"k", b"l"), (b"k1", b"")]
_LOG_IN_AGAIN = ("invalid auth token", "revision of auth store is old", "user name is empty")
_WRITES = ("Put", "DeleteRange", "Txn")
# Each must have happened at both kinds of member, or equal data would prove little.
_WANTED = ("write of root", "write of a user", "denial", "LeaseRevoke", "RoleGrantPermission")


class Refused(Exception):
    """A request of the comparison failed."""


class Load:
    """What is sent to one cluster. `ours`: those of its members that run etcdd."""

    def __init__(self, name, members, ours, rng):
        self.name, self.members, self._ours, self._random = name, members, ours, rng
        self.outcomes = collections.Counter()  # by program and what happened
        self._wires = {m: wire.Client(m.endpoint) for m in members}
        self._store = generator.Store()
        self._tokens = {}
        self._threads = concurrent.futures.ThreadPoolExecutor(_CLIENTS)
        self._rounds = 0

    def close(self):
        self._threads.shutdown()
        for client in self._wires.values():
            client.close()

    def start(self, seconds, rate):
        """Futures of the clients, which end after this time."""
        end = time.monotonic() + seconds
        return [self._threads.submit(self._client, random.Random(self._random.random()), end,
                                     _CLIENTS / rate) for _ in range(_CLIENTS)]

    def missing(self):
        return [(program, what) for program in ("etcd", "etcdd") for what in _WANTED
                if not self.outcomes[program, what]]

    def report(self):
        kinds = sorted({what for _, what in self.outcomes})
        return f"{self.name}, at etcd/etcdd: " + ", ".join(
            f"{what} {self.outcomes['etcd', what]}/{self.outcomes['etcdd', what]}"
            for what in kinds)

    def state_of(self, m):
        ask = functools.partial(self._as_root, m)
        revision = ask("Range", key=b"\0", count_only=True).header.revision
        status = ask("AuthStatus")
        leases = {lease.ID for lease in ask("LeaseLeases").leases}
        self._store.leases = set(leases)
        return {
            "revision": revision,
            "auth": (status.enabled, status.authRevision),
            "users": {name: list(ask("UserGet", name=name).roles)
                      for name in ask("UserList").users},
            "roles": {name: list(ask("RoleGet", role=name).perm) for name in ask("RoleList").roles},
            "leases": leases,
            "alarms": sorted((one.memberID, one.alarm) for one in ask("Alarm").alarms)}

    def stir(self):
        """Between rounds: the next member leads, so that each kind lets leases expire, and what
        was compared is compacted."""
        self._rounds += 1
        try:
            ids = [self._as_root(m, "Status") for m in self.members]
            target = ids[self._rounds % len(ids)].header.member_id
            for m, status in zip(self.members, ids):
                if status.leader == status.header.member_id:
                    self._as_root(m, "MoveLeader", targetID=target)
            # At a put: etcd can lose a key at the revision of a Txn (compatibility.md).
            m = self._random.choice(self.members)
            revision = self._as_root(m, "Put", key=b"compared").header.revision
            self._as_root(m, "Compact", revision=revision, physical=True)
            self._store.revision = self._store.compacted = revision
        except Refused:  # an election, or the alarm
            pass

    def _as_root(self, m, method, /, **fields):
        body = wire.METHODS[method].request(**fields)
        answer = self._wires[m].call(method, body, self._tokens.get(ROOT))
        if not answer.ok:
            answer = self._wires[m].call(method, body, self._log_in(m, ROOT))
        if not answer.ok:
            raise Refused(f"{method} at {m.name}: {answer}")
        return answer.reply

    def _log_in(self, m, user):
        answer = self._wires[m].call("Authenticate", rpc.AuthenticateRequest(
            name=user, password=logins.PASSWORD))
        self._tokens[user] = [("token", answer.reply.token)] if answer.ok else None
        return self._tokens[user]

    def _client(self, rng, end, seconds_per_request):
        made = shapes.Shapes(rng, self._store)
        due = time.monotonic()
        while time.monotonic() < end:
            burst = [(self._request(rng, made), rng.choice(self.members))
                     for _ in range(rng.randint(1, 8))]
            calls = [self._send(request, m) for request, m in burst]
            for (request, m), call in zip(burst, calls):
                answer = call.answer()
                if any(text in answer.text for text in _LOG_IN_AGAIN):
                    self._count(m, "old or no token")
                    if self._log_in(m, request.who) is None:
                        continue
                    answer = self._send(request, m).answer()
                self._learn(request, m, answer)
            due += len(burst) * seconds_per_request
            time.sleep(max(0, min(due, end) - time.monotonic()))

    def _send(self, request, m):
        return self._wires[m].start(request.name, request.body, self._tokens.get(request.who))

    def _count(self, m, what):
        self.outcomes["etcdd" if m in self._ours else "etcd", what] += 1

    def _learn(self, request, m, answer):
        if not answer.ok:
            self._count(m, "denial" if "permission denied" in answer.text else "other refusal")
            return
        if request.name in _WRITES:
            self._store.revision = max(self._store.revision, answer.reply.header.revision)
            self._count(m, "write of root" if request.who == ROOT else "write of a user")
            return
        self._count(m, request.name)
        if request.name == "LeaseGrant":
            self._store.leases.add(answer.reply.ID)
        elif request.name == "LeaseRevoke":
            self._store.leases.discard(request.body.ID)

    def _request(self, rng, made):
        who = rng.choice([ROOT, ROOT, *_USERS])
        lease = rng.randint(1, 8)
        txn = made.txn()
        while shapes.kills_reference(txn):
            txn = made.txn()
        put = deep_txn.put(made.key(), b"odd")
        weights, requests = zip(
            (12, Request("Put", made.put(), who)),
            (14, Request("Put", rpc.PutRequest(key=made.key(), lease=lease), who)),
            (4, Request("DeleteRange", made.delete(), who)),
            (20, Request("Txn", txn, who)),
            (1, Request("/etcdserverpb.KV/Txn", deep_txn.nested(rng.randint(45, 128), put), who)),
            # Two puts in one operation, and a lease that is no number.
            (1, Request("/etcdserverpb.KV/Txn", deep_txn.nested(
                1, put + deep_txn.field(2, deep_txn.field(3, b"?"))), who)),
            (14, Request("LeaseGrant", rpc.LeaseGrantRequest(
                ID=lease, TTL=rng.choice([0, 1, 3, 5, 600])), who)),
            (7, Request("LeaseRevoke", rpc.LeaseRevokeRequest(ID=lease), who)),
            (16, self._account(rng, ROOT if rng.random() < 0.9 else who)),
            (0.05, Request("AuthDisable", rpc.AuthDisableRequest())),
            (1, Request("AuthEnable", rpc.AuthEnableRequest())),
            (0.1, self._alarm(rpc.AlarmRequest.ACTIVATE)),
            (2, self._alarm(rpc.AlarmRequest.DEACTIVATE)))
        return rng.choices(requests, weights)[0]

    @staticmethod
    def _alarm(action):
        return Request("Alarm", rpc.AlarmRequest(action=action, memberID=7, alarm=rpc.NOSPACE))

    @staticmethod
    def _account(rng, who):
        user, role = rng.choice(_USERS), rng.choice(_ROLES)
        key, end = rng.choice([_RANGES[0], *_RANGES])
        held = ROOT if rng.random() < 0.1 else role
        weights, changes = zip(
            (4, ("UserAdd", dict(name=user, password=logins.PASSWORD))),
            (0.2, ("UserDelete", dict(name=user))),
            (0.5, ("UserChangePassword", dict(name=user, password=logins.PASSWORD))),
            (4, ("RoleAdd", dict(name=role))),
            (0.3, ("RoleDelete", dict(role=role))),
            (4, ("UserGrantRole", dict(user=user, role=held))),
            (2, ("UserRevokeRole", dict(name=user, role=rng.choice([ROOT, role])))),
            (3, ("RoleGrantPermission", dict(name=role, perm=dict(
                permType=rng.choice([0, 1, 2, 2]), key=key, range_end=end)))),
            (2, ("RoleRevokePermission", dict(role=role, key=key, range_end=end))))
        name, fields = rng.choices(changes, weights)[0]
        return Request(name, wire.METHODS[name].request(**fields), who)
