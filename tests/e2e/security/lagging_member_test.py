"""A follower gets requests before it has heard of a confirmed change of users or roles."""

import base64
import contextlib
import hmac
import json
import pathlib
import signal
import tempfile
import time
import unittest

import grpc

import api
from case import ProcessesTest
from logins import (PASSWORD, GrantRoleRequest, RoleAddRequest, UserAddRequest, add_user, log_in,
                    turn_on)

# Which of a request and the leader's entries a member reads first is a matter of chance.
ROUNDS = 3
LEASE = 7
SECRET = b"the key of the tokens, of 32 bytes"
GET = api.RangeRequest(key=b"alice")
PUT = api.PutRequest(key=b"alice", value=b"v")


def signed(claims):
    """The metadata of a token as etcd signs it."""
    def part(data):
        return base64.urlsafe_b64encode(data).rstrip(b"=")
    message = part(b'{"alg":"HS256"}') + b"." + part(json.dumps(claims).encode())
    return [("token", (message + b"." + part(hmac.digest(SECRET, message, "sha256"))).decode())]


class LaggingCase(ProcessesTest):

    def start(self, *flags):
        cluster = self.started(3, "--bcrypt-cost", "4", *flags)
        leader = self.leader_of(cluster)
        self.follower = next(m for m in cluster.members if m is not leader)
        self.ahead = self.clients[leader]
        self.behind = self.clients[self.follower]
        self.ahead.grant(600, LEASE)

    @contextlib.contextmanager
    def paused(self):
        """The follower has applied everything so far, and gets the rest at the end."""
        self.behind.AuthStatus(api.message("AuthStatusRequest")(), timeout=20)
        self.follower.signal(signal.SIGSTOP)
        try:
            yield
            time.sleep(0.1)  # the requests reach its socket
        finally:
            self.follower.signal(signal.SIGCONT)

    def send(self, metadata, **requests):
        return {name: getattr(self.behind, name).future(request, timeout=30, metadata=metadata)
                for name, request in requests.items()}

    def renew(self, metadata):
        return self.behind.LeaseKeepAlive(iter([api.LeaseKeepAliveRequest(ID=LEASE)]), timeout=30,
                                          metadata=metadata)

    def expect_refused(self, text, calls):
        for name, call in calls.items():
            self.assertIsNotNone(call.exception(), name)
            self.assertIn(text, call.exception().details(), name)


class SimpleTokenTest(LaggingCase):

    def setUp(self):
        self.start()

    def test_nothing_is_done_or_shown_without_a_token_once_auth_is_on(self):
        turn_on(self.ahead)
        for _ in range(ROUNDS):
            self.ahead.AuthDisable(api.message("AuthDisableRequest")(), timeout=20,
                                   metadata=log_in(self.ahead, "root"))
            with self.paused():
                self.ahead.AuthEnable(api.message("AuthEnableRequest")(), timeout=20)
                root = log_in(self.ahead, "root")
                written = self.ahead.Put(api.PutRequest(key=b"alice", lease=LEASE), timeout=20,
                                         metadata=root)
                calls = self.send(
                    None, Range=GET, Put=PUT,
                    Txn=api.TxnRequest(success=[api.RequestOp(request_range=GET)]),
                    Compact=api.CompactionRequest(revision=written.header.revision),
                    LeaseGrant=api.LeaseGrantRequest(TTL=600),
                    LeaseTimeToLive=api.LeaseTimeToLiveRequest(ID=LEASE, keys=True),
                    MemberList=api.message("MemberListRequest")(linearizable=True),
                    Alarm=api.AlarmRequest(action=1, alarm=1), Lock=api.LockRequest(name=b"a"),
                    Leader=api.LeaderRequest(name=b"a"))
                calls["LeaseKeepAlive"] = self.renew(None)
                of_root = self.send(root, Range=GET, LeaseGrant=api.LeaseGrantRequest(TTL=600),
                                    DeleteRange=api.DeleteRangeRequest(key=b"other"))
            self.expect_refused("user name is empty", calls)
            for call in of_root.values():
                call.result()
        # The list is not linearizable, and a follower can apply a grant before the leader does.
        self.ahead.Range(GET, timeout=20, metadata=root)
        leases = self.ahead.LeaseLeases(api.LeaseLeasesRequest(), timeout=20, metadata=root).leases
        self.assertEqual(len(leases), 1 + ROUNDS)

    def test_a_change_for_others_fails_nothing_and_a_new_role_counts_at_once(self):
        turn_on(self.ahead, "alice")
        root = log_in(self.ahead, "root")
        alice = log_in(self.ahead, "alice")
        for number in range(ROUNDS):
            other = f"other{number}"
            with self.paused():
                add_user(self.ahead, other, root)
                self.ahead.UserGrantRole(GrantRoleRequest(user="alice", role=other), timeout=20,
                                         metadata=root)
                calls = self.send(
                    alice, Range=api.RangeRequest(key=other.encode()), Put=PUT,
                    LeaseTimeToLive=api.LeaseTimeToLiveRequest(ID=LEASE, keys=True),
                    Lock=api.LockRequest(name=other.encode(), lease=LEASE))
                renewal = self.renew(alice)
            for call in calls.values():
                call.result()
            self.assertEqual(next(renewal).TTL, 600)

    def test_the_old_password_of_a_root_changes_nothing(self):
        turn_on(self.ahead)
        root = log_in(self.ahead, "root")
        self.ahead.UserAdd(UserAddRequest(name="admin", password=PASSWORD), timeout=20,
                           metadata=root)
        self.ahead.UserGrantRole(GrantRoleRequest(user="admin", role="root"), timeout=20,
                                 metadata=root)
        for _ in range(ROUNDS):
            admin = log_in(self.ahead, "admin")
            with self.paused():
                self.ahead.UserChangePassword(
                    api.message("AuthUserChangePasswordRequest")(name="admin", password=PASSWORD),
                    timeout=20, metadata=root)
                calls = self.send(admin, Range=GET, Put=PUT, RoleAdd=RoleAddRequest(name="r"),
                                  LeaseRevoke=api.LeaseRevokeRequest(ID=LEASE))
            self.expect_refused("invalid auth token", calls)
        self.assert_code(grpc.StatusCode.FAILED_PRECONDITION, "role name not found",
                         self.ahead.RoleGet, api.message("AuthRoleGetRequest")(role="r"),
                         timeout=20, metadata=root)

    def test_a_lease_is_not_renewed_for_a_stranger_to_its_new_key(self):
        turn_on(self.ahead, "alice")
        root = log_in(self.ahead, "root")
        alice = log_in(self.ahead, "alice")
        for _ in range(ROUNDS):
            self.ahead.Put(api.PutRequest(key=b"secret"), timeout=20, metadata=root)
            with self.paused():
                self.ahead.Put(api.PutRequest(key=b"secret", lease=LEASE), timeout=20,
                               metadata=root)
                renewal = self.renew(alice)
            self.expect_refused("permission denied", {"LeaseKeepAlive": renewal})

    def test_many_refused_watches_do_not_end_their_stream(self):
        turn_on(self.ahead, "alice")
        keys = [b"secret"] * 12_000 + [b"alice"]
        replies = self.behind.Watch((api.WatchRequest(create_request={"key": key}) for key in keys),
                                    timeout=100, metadata=log_in(self.ahead, "alice"))
        self.addCleanup(replies.cancel)
        self.assertEqual([next(replies).canceled for _ in keys], [key == b"secret" for key in keys])


class SignedTokenTest(LaggingCase):

    def setUp(self):
        scratch = tempfile.TemporaryDirectory(prefix="etcdd-e2e-")
        self.addCleanup(scratch.cleanup)
        key = pathlib.Path(scratch.name, "key")
        key.write_bytes(SECRET)
        self.start("--auth-token", f"jwt,sign-method=HS256,priv-key={key}")
        turn_on(self.ahead, "alice")
        self.root = log_in(self.ahead, "root")

    def test_a_watch_outlives_a_revocation_that_was_undone_before_its_login(self):
        for _ in range(ROUNDS):
            with self.paused():
                self.ahead.UserRevokeRole(
                    api.message("AuthUserRevokeRoleRequest")(name="alice", role="alice"),
                    timeout=20, metadata=self.root)
                self.ahead.UserGrantRole(GrantRoleRequest(user="alice", role="alice"), timeout=20,
                                         metadata=self.root)
                watch = api.Stream(self.behind.Watch, metadata=log_in(self.ahead, "alice"))
                watch.send(api.WatchRequest(create_request={"key": b"alice"}))
            self.assertFalse(next(watch).canceled)
            self.ahead.Put(PUT, timeout=20, metadata=self.root)
            self.assertEqual(len(next(watch).events), 1)
            watch.cancel()

    def test_a_token_of_etcd_turns_old_for_locks_too(self):
        status = self.ahead.AuthStatus(api.message("AuthStatusRequest")(), timeout=20)
        token = signed({"username": "alice", "revision": status.authRevision})
        self.behind.Put(PUT, timeout=20, metadata=token)
        requests = dict(Put=PUT, Lock=api.LockRequest(name=b"alice", lease=LEASE),
                        Campaign=api.CampaignRequest(name=b"alice", lease=LEASE))
        with self.paused():
            self.ahead.UserChangePassword(
                api.message("AuthUserChangePasswordRequest")(name="alice", password="new"),
                timeout=20, metadata=self.root)
            calls = self.send(token, **requests)
        # The text tells whether the member had let the request in. Clients log in again after both.
        for name, call in calls.items():
            self.assertRegex(call.exception().details(),
                             "revision of auth store is old|invalid auth token", name)
        self.expect_refused("revision of auth store is old", self.send(token, **requests))
        self.assertEqual(self.ahead.Range(api.RangeRequest(key=b"alice/", range_end=b"alice0"),
                                          timeout=20, metadata=self.root).count, 0)


if __name__ == "__main__":
    unittest.main()
