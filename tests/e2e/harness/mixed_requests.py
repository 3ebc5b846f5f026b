"""Random requests of every kind of the API for a cluster of members of etcd and of etcdd.

A Source makes requests that mostly make sense, from what it has learned of the answers. Shapes of
keys, ranges and transactions are those of tests/conformance, users and roles as well.
"""

import auth_differential
import generator
import shapes
import wire

rpc = wire.rpc
PASSWORD = "one"
# Names, so that one word stands for a request in what a failed test prints.
ROOT, NOBODY = "root", None
_USERS = ["u0", "u1", "u2", "u3"]
# etcd sorts more permissions of a role in another order, which RoleGet shows.
_GRANTS_MAX = 12


class Request:
    """One request, who sends it, and whether members of etcd may get it."""

    def __init__(self, name, body, who=ROOT, only_etcdd=False):
        self.name = name
        self.body = body
        # Whether etcd permits these to others is a matter of chance (compatibility.md).
        self.who = ROOT if _has_inverted_range(body) else who
        self.only_etcdd = only_etcdd

    def __str__(self):
        return f"{self.name} as {self.who}\n{wire.show(self.body)}"

    def reads_only(self):
        """Whether it changes nothing, so that all members can be asked the same."""
        body = self.body
        if isinstance(body, rpc.TxnRequest):
            return not _writes(body)
        if isinstance(body, rpc.AlarmRequest):
            return body.action == rpc.AlarmRequest.GET
        if isinstance(body, rpc.DowngradeRequest):
            return body.action == rpc.DowngradeRequest.VALIDATE
        return self.name in ("Range", "LeaseTimeToLive", "LeaseLeases", "HashKV", "MemberList",
                             "UserGet", "UserList", "RoleGet", "RoleList", "AuthStatus")


def _has_inverted_range(message):
    if isinstance(message, rpc.TxnRequest):
        ops = [value for op in (*message.success, *message.failure) for _, value in op.ListFields()]
        return any(map(_has_inverted_range, (*message.compare, *ops)))
    end = getattr(message, "range_end", b"")
    return end not in (b"", b"\0") and end <= message.key


def _ranges(txn):
    return [op.request_range for op in list(txn.success) + list(txn.failure)
            if op.WhichOneof("request") == "request_range"]


def _writes(txn):
    for op in list(txn.success) + list(txn.failure):
        kind = op.WhichOneof("request")
        if kind in ("request_put", "request_delete_range"):
            return True
        if kind == "request_txn" and _writes(op.request_txn):
            return True
    return False


def _deletes_to_the_end(txn):
    return any(op.request_delete_range.range_end == b"\0" or
               (op.HasField("request_txn") and _deletes_to_the_end(op.request_txn))
               for op in (*txn.success, *txn.failure))


class Source:
    """Makes requests; learn() is to be told of every one that was granted."""

    def __init__(self, rng, release):
        """`release`: of the members of etcd, "3.5.36"."""
        self._random = rng
        self.store = generator.Store()
        self._shapes = shapes.Shapes(rng, self.store)
        self._accounts = auth_differential.Generator(rng)
        # With both types 3.5 forgets one (compatibility.md, "Mixed clusters").
        minor, patch = release.rsplit(".", 1)
        self._alarms_together = minor != "3.5"
        self._alarms_let_all_pass = minor == "3.5" and int(patch) < 36
        self._is_37 = minor == "3.7"
        self.alarms = set()   # (member, type)
        self.extras = {}      # members that were added and never start: id -> whether a learner
        self.members = []     # ids of those that run
        self.auth_on = False
        self._ranges = {}     # (role, key) -> where the range that it may get ends
        self._grants = {}     # role -> how many it got
        self._fatal_to_compact = set()  # revisions
        self._made = 0
        self._kinds = [
            (24, self._put), (20, self._range), (8, self._delete), (26, self._txn),
            (5, self._grant), (3, self._revoke), (2, self._time_to_live), (1, self._leases),
            (1.5, self._compact), (1, self._hash), (0.7, self._alarm), (1.5, self._member),
            (9, self._account), (3, self._question), (0.3, self._switch), (0.2, self._maintain),
            (0.5, self._downgrade)]

    def next(self):
        if self.alarms and self._random.random() < 0.1:
            return self._end_alarm()
        weights = [weight for weight, _ in self._kinds]
        return self._random.choices([make for _, make in self._kinds], weights)[0]()

    def write(self):
        """Only what changes keys or leases."""
        return self._random.choice([self._put, self._put, self._delete, self._txn, self._grant,
                                    self._revoke])()

    def learn(self, request, reply):
        body, store = request.body, self.store
        header = getattr(reply, "header", None)
        if header is not None:
            store.revision = max(store.revision, header.revision)
        if isinstance(body, rpc.CompactionRequest):
            store.compacted = body.revision
        elif isinstance(body, rpc.TxnRequest) and _deletes_to_the_end(body):
            # It may have put a deleted key again, which etcd loses (compatibility.md).
            self._fatal_to_compact.add(header.revision)
        elif isinstance(body, rpc.LeaseGrantRequest):
            store.leases.add(reply.ID)
        elif isinstance(body, rpc.LeaseRevokeRequest):
            store.leases.discard(body.ID)
        elif isinstance(body, rpc.AlarmRequest):
            if body.action == rpc.AlarmRequest.ACTIVATE:
                self.alarms.add((body.memberID, body.alarm))
            elif body.action == rpc.AlarmRequest.DEACTIVATE:
                self.alarms.discard((body.memberID, body.alarm))
        elif isinstance(body, rpc.MemberAddRequest):
            self.extras[reply.member.ID] = body.isLearner
        elif isinstance(body, rpc.MemberRemoveRequest):
            self.extras.pop(body.ID, None)
        elif isinstance(body, rpc.AuthRoleGrantPermissionRequest):
            self._grants[body.name] = self._grants.get(body.name, 0) + 1
        elif isinstance(body, rpc.AuthRoleDeleteRequest):
            self._grants.pop(body.role, None)
        elif isinstance(body, rpc.AuthEnableRequest):
            self.auth_on = True
        elif isinstance(body, rpc.AuthDisableRequest):
            self.auth_on = False

    def _who(self):
        if not self.auth_on or self._random.random() < 0.6:
            return ROOT
        if self.alarms and self._alarms_let_all_pass:
            return ROOT
        return self._random.choice([*_USERS, NOBODY])

    def _put(self):
        return Request("Put", self._shapes.put(), self._who())

    def _range(self):
        # etcd 3.5 does not check the order, so it would name another reason to refuse others.
        who = self._who()
        return Request("Range", self._shapes.range(allow_unknown_order=who == ROOT), who)

    def _delete(self):
        return Request("DeleteRange", self._shapes.delete(), self._who())

    def _txn(self):
        """Up to 3.6 only the member of etcd that was asked refuses a Txn for its ranges; the others
        carry it out."""
        txn, who = self._shapes.txn(), self._who()
        parts = not self._is_37 and _writes(txn) and any(
            who != ROOT or query.revision for query in _ranges(txn))
        return Request("Txn", txn, who, only_etcdd=parts or shapes.kills_reference(txn))

    def _grant(self):
        ttl = self._random.choice([1, 2, 3, 100, 300, 5000, 9_000_000_000, 9_000_000_001, 0, -5])
        return Request("LeaseGrant", rpc.LeaseGrantRequest(
            TTL=ttl, ID=self._shapes.lease_id() or 1), self._who())

    def _revoke(self):
        return Request("LeaseRevoke", rpc.LeaseRevokeRequest(ID=self._shapes.lease_id()),
                       self._who())

    def _time_to_live(self):
        return Request("LeaseTimeToLive", rpc.LeaseTimeToLiveRequest(
            ID=self._shapes.lease_id(), keys=self._random.random() < 0.7), self._who())

    def _leases(self):
        return Request("LeaseLeases", rpc.LeaseLeasesRequest(), self._who())

    def _compact(self):
        # After a compaction at revision 0, a leader of etcd takes all its followers for corrupt.
        revision = self._shapes.compact_revision()
        while revision in self._fatal_to_compact:
            revision -= 1
        return Request("Compact", rpc.CompactionRequest(
            revision=revision or 1, physical=self._random.random() < 0.5), self._who())

    def _hash(self):
        store = self.store
        return Request("HashKV", rpc.HashKVRequest(revision=self._random.choice([
            store.revision, store.revision + 1, max(store.compacted - 1, 1),
            self._random.randint(max(store.compacted, 1), store.revision)])))

    def _alarm(self):
        """Raised now and then, and soon ended: meanwhile little can be done."""
        Alarm = rpc.AlarmRequest
        kind = rpc.NOSPACE if self._random.random() < 0.7 else rpc.CORRUPT
        raised = {kind for _, kind in self.alarms}
        if self._random.random() < 0.5 or (raised - {kind} and not self._alarms_together):
            return Request("Alarm", Alarm(action=Alarm.GET, alarm=self._random.randrange(3)))
        member = self._random.choice([7, *self.members])
        return Request("Alarm", Alarm(action=Alarm.ACTIVATE, memberID=member, alarm=kind))

    def _end_alarm(self):
        member, kind = self._random.choice(sorted(self.alarms))
        return Request("Alarm", rpc.AlarmRequest(
            action=rpc.AlarmRequest.DEACTIVATE, memberID=member, alarm=kind))

    def _member(self):
        """At most one voter that never starts, so that the others remain the majority."""
        self._made += 1
        url = f"http://127.9.{self._made // 250 % 250}.{self._made % 250 + 1}:1"
        some = self._random.choice([123, *self.members, *self.extras, *self.extras])
        draw = self._random.randrange(10)
        if self.extras and draw < 4:
            gone = self._random.choice(sorted(self.extras))
            return Request("MemberRemove", rpc.MemberRemoveRequest(ID=gone))
        if draw < 7:
            voters = [extra for extra, learner in self.extras.items() if not learner]
            return Request("MemberAdd", rpc.MemberAddRequest(
                peerURLs=[url], isLearner=bool(voters) or self._random.random() < 0.7))
        if draw < 8 and some not in self.members:
            return Request("MemberUpdate", rpc.MemberUpdateRequest(ID=some, peerURLs=[url]))
        if draw < 9 and some not in self.members:
            return Request("MemberPromote", rpc.MemberPromoteRequest(ID=some))
        return Request("MemberList", rpc.MemberListRequest(linearizable=True))

    def _account(self):
        name, body = self._accounts.change()
        if name in ("UserAdd", "UserChangePassword") and body.name == ROOT:
            body.password = body.password or PASSWORD  # with none, root could not log in again
        if name == "RoleGrantPermission" and self._is_37:
            # Beside 3.7 a role gets one range from each key (AUTH-016).
            body.perm.range_end = self._ranges.setdefault((body.name, body.perm.key),
                                                          body.perm.range_end)
        elif name == "RoleGrantPermission" and self._grants.get(body.name) == _GRANTS_MAX:
            name, body = "RoleDelete", rpc.AuthRoleDeleteRequest(role=body.name)
        return Request(name, body, self._who())

    def _question(self):
        return Request(*self._accounts.question(), self._who())

    def _switch(self):
        if self.auth_on:
            return Request("AuthDisable", rpc.AuthDisableRequest(), self._who())
        return Request("AuthEnable", rpc.AuthEnableRequest())

    def _maintain(self):
        return Request(*self._random.choice([
            ("Defragment", rpc.DefragmentRequest()), ("Status", rpc.StatusRequest()),
            ("MoveLeader", rpc.MoveLeaderRequest(
                targetID=self._random.choice([5, *self.members])))]))

    def _downgrade(self):
        version = self._random.choice(["3.4.0", "3.5", "3.5.0", "3.6", "3.6.0", "3.7.0", "3.8.0",
                                       "3", "", "x.y"])
        return Request("Downgrade", rpc.DowngradeRequest(
            action=rpc.DowngradeRequest.VALIDATE, version=version))
