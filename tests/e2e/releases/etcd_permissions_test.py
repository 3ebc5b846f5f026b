"""Who may send which request, on etcd and on the etcdd that has taken its data over. Each
difference must be one that the member names, as the plan of a migration does.

The arguments are releases of etcd. By default it is the oldest of each supported row.
"""

import re
import subprocess
import sys
import unittest

import grpc

import api
import logins
import member
import mixed_case
from case import ProcessesTest

_INSTALLED = "3.4.23"
_RELEASES = (_INSTALLED, "3.5.16", "3.5.33", "3.6.4", "3.6.14", "3.7.1")
# In the order of their rights. The user "app" may read and write the keys below "app".
_CALLERS = ("nobody", "dead token", "other", "app", "root")
_REFUSAL = re.compile("user name is empty|permission denied|invalid auth token")
_LEASE, _EMPTY_LEASE, _ROOTS_LEASE, _NO_SUCH_ID = 1, 2, 3, 99
_KEY = b"app/key"
_PUT = {"request_put": {"key": _KEY}}
_LEADER = {"name": b"app/election", "key": b"app/election/1", "rev": 1, "lease": _LEASE}

# The fields of each request. Other methods get an empty one. What root may do must harm nothing.
_REQUESTS = {
    "Range": [{"key": _KEY}],
    "RangeStream": [{"key": _KEY}],
    "Put": [{"key": _KEY}, {"key": b"app/other", "lease": _ROOTS_LEASE}],
    "DeleteRange": [{"key": b"app/none"}],
    "Txn": [{}, {"compare": [{"key": _KEY}]}, {"success": [_PUT]},
            {"success": [{"request_range": {"key": _KEY}}]},
            {"success": [{"request_txn": {"success": [_PUT]}}]},
            {"success": [{"request_put": {"key": b"app/other", "lease": _ROOTS_LEASE}}]}],
    "Compact": [{"revision": 1 << 40}],
    "Watch": [{"create_request": {"key": _KEY}}],
    "LeaseGrant": [{"TTL": 600}],
    "LeaseRevoke": [{"ID": _NO_SUCH_ID}, {"ID": _LEASE}],
    "LeaseKeepAlive": [{"ID": _LEASE}, {"ID": _EMPTY_LEASE}],
    "LeaseTimeToLive": [{"ID": _LEASE}, {"ID": _LEASE, "keys": True}],
    "MemberAdd": [{"peerURLs": ["http://127.0.0.1:1"]}],
    "MemberRemove": [{"ID": _NO_SUCH_ID}],
    "MemberUpdate": [{"ID": _NO_SUCH_ID, "peerURLs": ["http://127.0.0.1:1"]}],
    "MemberPromote": [{"ID": _NO_SUCH_ID}],
    "MemberList": [{}, {"linearizable": True}],
    "Alarm": [{}, {"action": 2, "memberID": _NO_SUCH_ID, "alarm": 1}],
    "MoveLeader": [{"targetID": _NO_SUCH_ID}],
    "Downgrade": [{"version": "3.0"}],
    "Authenticate": [{"name": "app", "password": logins.PASSWORD}],
    "UserAdd": [{"name": "app", "password": logins.PASSWORD}],
    "UserGet": [{"name": "app"}],
    "UserDelete": [{"name": "none"}],
    "UserChangePassword": [{"name": "none", "password": "new"}],
    "UserGrantRole": [{"user": "none", "role": "app"}],
    "UserRevokeRole": [{"name": "none", "role": "app"}],
    "RoleAdd": [{"name": "app"}],
    "RoleGet": [{"role": "app"}],
    "RoleDelete": [{"role": "none"}],
    "RoleGrantPermission": [{"name": "none", "perm": {"key": b"k"}}],
    "RoleRevokePermission": [{"role": "none", "key": b"k"}],
    "Lock": [{"name": b"app/lock", "lease": _EMPTY_LEASE}],
    "Unlock": [{"key": b"app/lock/2"}],
    "Campaign": [{"name": b"app/election", "lease": _LEASE}],
    "Proclaim": [{"leader": _LEADER}],
    "Leader": [{"name": b"app/election"}],
    "Observe": [{"name": b"app/election"}],
    "Resign": [{"leader": _LEADER}],
}


def is_allowed(client, name, fields, metadata):
    """Whether the request passes the check of its caller. None: there is no such method."""
    request = api.METHODS[name].request(**fields)
    is_bidirectional = name in ("Watch", "LeaseKeepAlive")
    stream = api.Stream(getattr(client, name), metadata=metadata) if is_bidirectional else None
    try:
        if stream:
            stream.send(request)
            return not _REFUSAL.search(getattr(next(stream), "cancel_reason", ""))
        answer = getattr(client, name)(request, timeout=20, metadata=metadata)
        if name == "Observe":  # etcd ends a denied one without an error
            allowed = next(answer, None) is not None
            answer.cancel()
            return allowed
        if name in ("Snapshot", "RangeStream"):
            list(answer)
        return True
    except grpc.RpcError as error:
        if error.code() in (grpc.StatusCode.DEADLINE_EXCEEDED, grpc.StatusCode.CANCELLED):
            raise
        if error.code() == grpc.StatusCode.UNIMPLEMENTED:
            return None
        return not _REFUSAL.search(error.details())
    finally:
        if stream:
            stream.cancel()


def prepare(client, root):
    """Brings back the leases and the leader that a request may have removed."""
    for lease in {_LEASE, _EMPTY_LEASE, _ROOTS_LEASE} - {
            each.ID for each in client.LeaseLeases(b"", timeout=20, metadata=root).leases}:
        client.LeaseGrant(api.LeaseGrantRequest(ID=lease, TTL=600), timeout=20, metadata=root)
    for key, lease in ((_LEADER["key"], _LEASE), (b"secret", _ROOTS_LEASE)):
        client.Put(api.PutRequest(key=key, lease=lease), timeout=20, metadata=root)


def verdicts(client):
    """By method, request and caller."""
    tokens = {user: logins.log_in(client, user) for user in _CALLERS[2:]}
    tokens.update({"nobody": [], "dead token": [("token", "expired.1")]})
    found = {}
    for name in api.METHODS:
        for fields in _REQUESTS.get(name, [{}]):
            for caller in _CALLERS:
                if caller == "root" and name in ("AuthDisable", "MemberAdd"):
                    continue
                prepare(client, tokens["root"])
                found[name, str(fields), caller] = is_allowed(client, name, fields, tokens[caller])
    return found


def explains(sentence, name, caller, is_allowed_now):
    """Whether the sentence announces this change for this caller."""
    has_login = caller not in ("nobody", "dead token")
    if not re.search(rf"\b{name}\b", sentence) or caller == "root":
        return False
    if is_allowed_now:
        return "anybody may now" in sentence or (has_login and "every user may now" in sentence)
    return bool(re.search("now needs? (the role root|permission)", sentence)
                or (not has_login and "now need a login" in sentence))


class EtcdPermissionsTest(ProcessesTest):
    def etcd(self, release):
        if release != _INSTALLED:
            return self.member("--logger", "zap", "--bcrypt-cost", "4",
                               program=mixed_case.program(release))
        path = member.installed("etcd")
        if not path or release not in subprocess.check_output([path, "--version"], text=True):
            self.skipTest(f"etcd {release} is not installed")
        return self.member("--logger", "zap", "--bcrypt-cost", "4", program=path)

    def compare(self, release):
        old = self.etcd(release).launch()
        old.wait_for_log(member.StockEtcd.ready)
        client = self.client(old)
        logins.turn_on(client, "app", "other")
        before = verdicts(client)
        self.assertEqual(old.terminate(), 0)
        new = self.member("--take-over-etcd-data", "--replaced-etcd-release", release,
                          data_dir=old.data_dir).start()
        said = new.wait_for_log("recorded the release of the replaced etcd")["differences"]
        sentences = said.split(". ")
        after = verdicts(self.client(new))

        changes = [(name, fields, caller, after[name, fields, caller])
                   for (name, fields, caller), was in before.items()
                   if was is not None and was != after[name, fields, caller]]
        self.maxDiff = None
        self.assertEqual([], [(name, fields, caller, now) for name, fields, caller, now in changes
                              if not any(explains(each, name, caller, now) for each in sentences)])
        # Nor may a sentence name a change that does not happen.
        for sentence in sentences:
            for name in api.METHODS:
                if any(explains(sentence, name, caller, now)
                       for caller in _CALLERS for now in (False, True)):
                    self.assertTrue(any(changed == name and explains(sentence, name, caller, now)
                                        for changed, _, caller, now in changes), (name, sentence))

    def test_each_difference_is_named(self):
        for release in [each for each in sys.argv[1:] if each.startswith("3.")] or _RELEASES:
            with self.subTest(release):
                self.compare(release)


if __name__ == "__main__":
    unittest.main(argv=sys.argv[:1])
