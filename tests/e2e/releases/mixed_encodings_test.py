"""Every member reads a log entry alike, however the client has encoded its request.

  mixed_encodings_test.py [--seed 7] [--rounds 100] 3.5 3.6 3.7

Each request that enters the log goes through etcdd in a random legal encoding, and etcd applies it
too. A separate member gets the usual encoding. All three must hold the same after each request.
"""

import random
import unittest

import grpc

import api
import evidence
import logins
import member
import mixed_case
import seeds
from chaos_case import STEADY_TICKS
from encodings_of import STYLES, Encoder
from etcdctl import etcd_version
from mixed_case import MixedCase, kind_of

_SEED = mixed_case.option("--seed", seeds.choose())
_ROUNDS = mixed_case.option("--rounds", 6)
_FLAGS = ("--bcrypt-cost", "4", "--unsafe-no-fsync", "--strict-reconfig-check=false")
_KEYS = [b"k%d" % i for i in range(8)]
_LEASE = 1 << 40


class Requests:
    """Valid requests, as the method's name and the fields."""

    def __init__(self, rng):
        self.rng = rng

    def span(self):
        return {"key": self.rng.choice(_KEYS[:4]),
                "range_end": self.rng.choice((b"", b"", b"", b"k5", b"\0"))}

    def put(self, key):
        return {"key": key, "value": self.rng.choice((b"", b"a", b"b")),
                "lease": self.rng.choice((0, _LEASE)), "prev_kv": self.rng.random() < 0.5}

    def compare(self):
        target, field, value = self.rng.choice((
            ("VERSION", "version", 0), ("VERSION", "version", 1), ("CREATE", "create_revision", 0),
            ("MOD", "mod_revision", -1), ("VALUE", "value", b""), ("VALUE", "value", b"a"),
            ("LEASE", "lease", 0), ("LEASE", "lease", _LEASE)))
        return {**self.span(), "result": self.rng.randrange(4), "target": target, field: value}

    def txn(self, path=b"a"):
        def branch(key):
            last = self.rng.choice(({"request_range": self.span()},
                                    {"request_delete_range": self.span()}))
            if len(key) < 4 and self.rng.random() < 0.3:
                last = {"request_txn": self.txn(key)}
            return [{"request_put": self.put(key)}, last]
        return {"compare": [self.compare() for _ in range(self.rng.randrange(3))],
                "success": branch(path + b"s"), "failure": branch(path + b"f")}

    def of_keys(self):
        yield "LeaseGrant", {"ID": _LEASE, "TTL": 5000}
        for _ in range(4):
            yield "Txn", {"success": [{"request_put": self.put(key)} for key in _KEYS]}
            yield "Put", self.put(self.rng.choice(_KEYS))
            yield "Put", {"key": b"k1", self.rng.choice(("ignore_value", "ignore_lease")): True}
            yield "Txn", self.txn()
            yield "DeleteRange", {**self.span(), "prev_kv": self.rng.random() < 0.5}
        yield "LeaseRevoke", {"ID": _LEASE}

    def of_administrators(self, sets_passwords):
        for action in "ACTIVATE", "GET", "DEACTIVATE":
            yield "Alarm", {"action": action, "memberID": 7, "alarm": "NOSPACE"}
        if sets_passwords:
            yield "UserAdd", {"name": "u", "password": "first", "options": {}}
            yield "UserChangePassword", {"name": "u", "password": "second"}
        else:
            yield "UserAdd", {"name": "u", "options": {"no_password": True}}
        span = self.span()
        yield "RoleAdd", {"name": "r"}
        yield "RoleGrantPermission", {"name": "r",
                                      "perm": {**span, "permType": self.rng.randrange(3)}}
        yield "UserGrantRole", {"user": "u", "role": "r"}
        yield "RoleRevokePermission", {"role": "r", **span}
        yield "UserRevokeRole", {"name": "u", "role": "r"}
        yield "RoleDelete", {"role": "r"}
        yield "UserDelete", {"name": "u"}


def call(client, method, encoder=None, login=None, /, **fields):
    request = api.METHODS[method].request(**fields)
    if encoder:
        request = encoder.encode(request)
        evidence.note(f"{method} {fields} {request.hex()}")
    reply = getattr(client, method)(request, timeout=20, metadata=login)
    reply.ClearField("header")
    return reply


def keys_of(client):
    reply = client.get(b"\0", range_end=b"\0")
    return reply.header.revision, list(reply.kvs), client.leases()


def settings_of(client):
    return (list(client.alarm().alarms),
            {name: call(client, "UserGet", name=name) for name in call(client, "UserList").users},
            {name: call(client, "RoleGet", role=name) for name in call(client, "RoleList").roles})


class MixedEncodingsTest(MixedCase):
    ticks = STEADY_TICKS

    def test_members_agree(self):
        self.check(kind_of(self.release), sets_passwords=True)

    def check(self, kind, *flags, sets_passwords):
        self.seed = _SEED
        rng = random.Random(self.seed)
        cluster = self.started(1, *self.ticks, *_FLAGS, kind=kind)
        self.add(cluster, member.Member, (*_FLAGS, *flags))
        etcd, ours = (self.clients[m] for m in cluster.members)
        model = self.client(self.member(*_FLAGS).start())
        for client in etcd, model:
            call(client, "UserAdd", name="root", password=logins.PASSWORD)
            call(client, "UserGrantRole", user="root", role="root")
        source = Requests(rng)
        for number in range(_ROUNDS):
            # Each style also comes alone: another may hide it by making the member encode anew.
            styles = STYLES[number % 6:][:1] or rng.sample(STYLES, rng.randint(2, len(STYLES)))
            encoder = Encoder(rng, styles)
            for requests, state_of in ((source.of_keys(), keys_of),
                                       (source.of_administrators(sets_passwords), settings_of)):
                for method, fields in requests:
                    call(ours, method, encoder, **fields)
                    call(model, method, **fields)
                    expected = state_of(model)
                    self.assertEqual(state_of(ours), expected, f"etcdd after {method} {fields}")
                    self.assertEqual(state_of(etcd), expected, f"etcd after {method} {fields}")
            self.compare(cluster.members)
            self.check_compaction(ours, etcd, encoder)
            self.check_login(ours, etcd, encoder)
        for m in cluster.members:
            self.no_panic(m)

    def check_compaction(self, ours, etcd, encoder):
        revision = keys_of(ours)[0]
        call(ours, "Compact", encoder, revision=revision)
        for client in ours, etcd:
            client.get(b"k", revision=revision)
            self.assert_code(grpc.StatusCode.OUT_OF_RANGE, "compacted", client.get, b"k",
                             revision=revision - 1)

    def check_login(self, ours, etcd, encoder):
        call(ours, "AuthEnable", encoder)
        self.assert_code(grpc.StatusCode.INVALID_ARGUMENT, "user name is empty", etcd.get, b"k")
        token = call(ours, "Authenticate", encoder, name="root", password=logins.PASSWORD).token
        call(etcd, "Range", None, [("token", token)], key=b"k")
        call(ours, "AuthDisable", encoder, [("token", token)])
        etcd.get(b"k")


@unittest.skipUnless(etcd_version() == "3.4.23", "etcd 3.4.23 is not installed")
class Etcd34Test(MixedEncodingsTest):
    def test_members_agree(self):
        self.check(member.StockEtcd, "--experimental-join-etcd-cluster", sets_passwords=False)


if __name__ == "__main__":
    mixed_case.main(MixedEncodingsTest, once=[Etcd34Test("test_members_agree")])
