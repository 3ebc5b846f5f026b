"""Random users, roles, permissions and tokens on etcd 3.4.23 and on etcdd, answers compared.

    /usr/bin/python3 -B auth_differential.py --etcdd BINARY [--seeds 50] [--requests 300]
    /usr/bin/python3 -B auth_differential.py --etcdd BINARY --seed 7 [--trace]

All seeds use the same two members, and leave them without users, roles, keys and leases. Requests
come from root, from users with rights and without, from nobody, and with tokens that have ended.
What 3.4.23 is known not to check (docs/spec/behaviour.md section 5) is only asked by those who
may. The auth revision, which 3.4.23 does not tell, is held against a count of our own (AUTH-005).
"""

import argparse
import random
import re
import sys
import time

import masks
import members
import wire

rpc = wire.rpc
Permission = wire.auth.Permission

_USERS = ["u0", "u1", "u2", "u3", "root"]
_ROLES = ["r0", "r1", "r2", "r3", "root"]
_PASSWORDS = ["one", "two", ""]
_KEYS = [b"a", b"b", b"b1", b"c", b"d", b"d5", b"e", b"f"]
_LEASES = [11, 12, 13]
_TOKENS_MAX = 12


class Mismatch(Exception):
    pass


class Generator:
    """Makes (rpc name, request) pairs, most of which make sense."""

    def __init__(self, rng):
        self._random = rng
        # Who changes users and roles: mostly somebody who may.
        self._changes = [
            (6, self._user_add), (1, self._user_delete), (2, self._change_password),
            (8, self._grant_role), (2, self._revoke_role), (5, self._role_add),
            (1, self._role_delete), (10, self._grant), (3, self._revoke)]
        self._questions = [
            (2, lambda: ("UserGet", rpc.AuthUserGetRequest(name=self._user()))),
            (2, lambda: ("RoleGet", rpc.AuthRoleGetRequest(role=self._role()))),
            (1, lambda: ("UserList", rpc.AuthUserListRequest())),
            (1, lambda: ("RoleList", rpc.AuthRoleListRequest()))]
        self._data = [
            (8, lambda: ("Put", self._put())),
            (8, lambda: ("Range", self._range())),
            (3, lambda: ("DeleteRange", self._delete())),
            (6, lambda: ("Txn", self._txn())),
            (1, lambda: ("LeaseRevoke", rpc.LeaseRevokeRequest(ID=self._one(_LEASES)))),
            (2, lambda: ("Watch", self._watch()))]

    def _one(self, choices):
        return self._random.choice(choices)

    def _weighted(self, table):
        make = self._random.choices([make for _, make in table], [weight for weight, _ in table])
        return make[0]()

    def change(self):
        return self._weighted(self._changes)

    def question(self):
        return self._weighted(self._questions)

    def data(self):
        return self._weighted(self._data)

    def _user(self):
        return self._one(_USERS + [""]) if self._random.random() < 0.1 else self._one(_USERS)

    def _role(self):
        return self._one(_ROLES + [""]) if self._random.random() < 0.1 else self._one(_ROLES)

    def _user_add(self):
        name = self._user()
        no_password = name != "root" and self._random.random() < 0.1
        return "UserAdd", rpc.AuthUserAddRequest(
            name=name, password="" if no_password else self._one(_PASSWORDS),
            options=wire.auth.UserAddOptions(no_password=no_password))

    def _user_delete(self):
        return "UserDelete", rpc.AuthUserDeleteRequest(name=self._user())

    def _change_password(self):
        # etcd 3.4 sets an empty password; later releases, and etcdd, then let nobody in (AUTH-012).
        return "UserChangePassword", rpc.AuthUserChangePasswordRequest(
            name=self._user(), password=self._one([each for each in _PASSWORDS if each]))

    def _grant_role(self):
        return "UserGrantRole", rpc.AuthUserGrantRoleRequest(user=self._user(), role=self._role())

    def _revoke_role(self):
        return "UserRevokeRole", rpc.AuthUserRevokeRoleRequest(name=self._user(), role=self._role())

    def _role_add(self):
        return "RoleAdd", rpc.AuthRoleAddRequest(name=self._role())

    def _role_delete(self):
        return "RoleDelete", rpc.AuthRoleDeleteRequest(role=self._role())

    def _range_of_keys(self):
        """A key and where its range ends; 3.4.23 takes ranges that end before they begin."""
        key = self._one(_KEYS)
        ends = [b"", b""] + [end for end in _KEYS if end > key] + [b"\0"]
        return key, self._one(ends)

    def _grant(self):
        key, range_end = self._range_of_keys()
        permission = Permission(permType=self._one([0, 1, 2]), key=key, range_end=range_end)
        return "RoleGrantPermission", rpc.AuthRoleGrantPermissionRequest(
            name=self._role(), perm=permission)

    def _revoke(self):
        key, range_end = self._range_of_keys()
        return "RoleRevokePermission", rpc.AuthRoleRevokePermissionRequest(
            role=self._role(), key=key, range_end=range_end)

    def _put(self, prev_kv=True):
        return rpc.PutRequest(key=self._one(_KEYS), value=self._one([b"x", b"y"]),
                              lease=self._one([0] * 6 + _LEASES),
                              prev_kv=prev_kv and self._random.random() < 0.2)

    def _range(self):
        key, range_end = self._range_of_keys()
        return rpc.RangeRequest(key=key, range_end=range_end,
                                serializable=self._random.random() < 0.3)

    def _delete(self):
        key, range_end = self._range_of_keys()
        return rpc.DeleteRangeRequest(key=key, range_end=range_end,
                                      prev_kv=self._random.random() < 0.3)

    def _txn(self):
        """Without what 3.4.23 does not check: nested Txns, leases and prev_kv of puts."""
        txn = rpc.TxnRequest()
        for _ in range(self._random.randrange(3)):
            key, range_end = self._range_of_keys()
            txn.compare.add(key=key, range_end=range_end, target=rpc.Compare.VERSION, version=1,
                            result=self._random.randrange(4))
        for branch in (txn.success, txn.failure):
            kind = self._random.randrange(4)
            if kind == 0:
                put = branch.add().request_put
                put.CopyFrom(self._put(prev_kv=False))
                put.lease = 0
            elif kind == 1:
                branch.add().request_range.CopyFrom(self._range())
            elif kind == 2:
                branch.add().request_delete_range.CopyFrom(self._delete())
        return txn

    def _watch(self):
        """With an end of its own: 3.4.23 asks about the first key only when it is open."""
        key, range_end = self._range_of_keys()
        return rpc.WatchCreateRequest(key=key, range_end=b"" if range_end == b"\0" else range_end)


def watch(client, request, metadata):
    """The answer to the creation of a watch, as a call's."""
    stream = client.stream("Watch", metadata)
    stream.send(rpc.WatchRequest(create_request=request))
    try:
        return wire.Answer("OK", "", next(stream))
    except wire.grpc.RpcError as error:
        return wire.Answer.of_error(error)
    finally:
        stream.cancel()


class Run:
    def __init__(self, seed, pair, trace):
        """`pair`: the two members, without users and roles."""
        self._random = random.Random(seed)
        self._generator = Generator(self._random)
        self._pair = pair
        self._trace = trace
        self._enabled = False
        self._tokens = []  # (of the reference, ours), living and dead
        self._root = None
        self._roles = {}  # of each user
        self._passwords = {}  # of each user who has one
        self._ranges = {}  # (key, range end) of each role's permissions
        self._auth_revision = pair[1].client.call(
            "AuthStatus", rpc.AuthStatusRequest()).reply.authRevision
        self._revision = 1
        self.denied = 0
        self.allowed = 0

    def step(self):
        draw = self._random.random()
        if draw < 0.06:
            return self._switch()
        if draw < 0.16:
            user = self._random.choice(_USERS + [""])
            if self._passwords and self._random.random() < 0.8:
                user = self._random.choice(sorted(self._passwords))
            known = self._passwords.get(user, "one")
            wrong = self._random.random() < 0.15
            return self._log_in(user, self._random.choice(_PASSWORDS) if wrong else known)
        if draw < 0.5:
            name, request = self._generator.change()
            if name == "RoleGrantPermission" and self._doubles(request):
                return None
            may = self._random.random() < 0.85
            return self._change(name, request, self._root if may else self._somebody())
        if draw < 0.6:
            return self._send(*self._generator.question(), self._somebody())
        if draw < 0.62:
            # 3.4.23 lets nobody in particular have one.
            lease = rpc.LeaseGrantRequest(ID=self._random.choice(_LEASES), TTL=1000)
            return self._send("LeaseGrant", lease, self._root)
        name, request = self._generator.data()
        tokens = self._somebody()
        if name == "LeaseRevoke" and tokens is None:
            tokens = self._root  # 3.4.23 lets anybody revoke a lease without keys.
            if tokens is None:
                return None
        return self._send(name, request, tokens)

    def clean_up(self):
        """Leaves the members as the next seed wants them."""
        if self._enabled:
            self._change("AuthDisable", rpc.AuthDisableRequest(), self._root)
            self._enabled = False
        _, users = self._send("UserList", rpc.AuthUserListRequest(), None)
        for name in users.reply.users:
            self._change("UserDelete", rpc.AuthUserDeleteRequest(name=name), None)
        _, roles = self._send("RoleList", rpc.AuthRoleListRequest(), None)
        for role in roles.reply.roles:
            self._change("RoleDelete", rpc.AuthRoleDeleteRequest(role=role), None)
        for lease in _LEASES:
            self._send("LeaseRevoke", rpc.LeaseRevokeRequest(ID=lease), None)
        self._send("DeleteRange", rpc.DeleteRangeRequest(key=b"\0", range_end=b"\0"), None)

    def _somebody(self):
        """One of the tokens, or none."""
        return self._random.choice(self._tokens + [None])

    def _send(self, name, request, tokens):
        if not self._enabled:
            tokens = None  # 3.4.23 judges them all the same (AUTH-003).
        metadata = [[("token", token)] for token in tokens] if tokens else [None, None]
        if name == "Watch":
            old, new = [watch(member.client, request, each)
                        for member, each in zip(self._pair, metadata)]
        else:
            old, new = [call.answer() for call in
                        [member.client.start(name, request, each)
                         for member, each in zip(self._pair, metadata)]]
        if self._trace:
            print(f"{name} as {tokens and tokens[1]}: {new.code} {new.text}\n{wire.show(request)}",
                  flush=True)
        for member in self._pair:
            if not member.alive():
                raise Mismatch(f"{name}\n{wire.show(request)}{member.name} died:\n"
                               f"{member.log_tail()}")
        self._compare(name, request, old, new)
        if "permission denied" in new.text:
            self.denied += 1
        elif new.ok and self._enabled:
            self.allowed += 1
        header = getattr(new.reply, "header", None)
        if header is not None:
            self._revision = max(self._revision, header.revision)
        return old, new

    def _compare(self, name, request, old, new):
        problem = None
        if name == "RoleGet" and old.ok and request.role == "root":  # AUTH-018
            del old.reply.perm[:]
            old.reply.perm.add(permType=Permission.READWRITE, range_end=b"\0")
        if name == "Authenticate" and old.ok and new.ok:
            for answer in (old, new):
                if not re.fullmatch(r"[A-Za-z]{16}\.\d+", answer.reply.token):
                    problem = f"no token: {answer}"
            tokens = old.reply.token, new.reply.token
            old.reply.token = new.reply.token = "token"
        problem = problem or masks.difference(request, old, new,
                                              masks.Context(self._revision, -1))
        if name == "Authenticate" and old.ok and new.ok:
            old.reply.token, new.reply.token = tokens
        if problem:
            raise Mismatch(f"{name}\n{wire.show(request)}{problem}")

    def _log_in(self, user, password):
        old, new = self._send("Authenticate",
                              rpc.AuthenticateRequest(name=user, password=password), None)
        if not new.ok:
            return None
        tokens = old.reply.token, new.reply.token
        self._tokens.append(tokens)
        if len(self._tokens) > _TOKENS_MAX:
            self._tokens.pop(self._random.randrange(len(self._tokens)))
        return tokens

    def _switch(self):
        """On, or sometimes off again."""
        if self._enabled and self._random.random() < 0.6:
            return
        if self._enabled:
            if self._change("AuthDisable", rpc.AuthDisableRequest(), self._somebody()):
                self._enabled = False
            return
        if self._random.random() < 0.8:  # else it may fail for want of a root
            self._change("UserAdd", rpc.AuthUserAddRequest(name="root", password="one"), None)
            self._change("UserGrantRole",
                         rpc.AuthUserGrantRoleRequest(user="root", role="root"), None)
        if not self._change("AuthEnable", rpc.AuthEnableRequest(), None):
            return
        self._enabled = True
        for password in _PASSWORDS:
            self._root = self._log_in("root", password) or self._root

    def _change(self, name, request, tokens):
        """Whether it was made; counts it then."""
        _, new = self._send(name, request, tokens)
        if new.ok:
            self._count(name, request)
            if name == "UserChangePassword" and request.name == "root" and self._enabled:
                self._root = self._log_in("root", request.password)
            status = self._pair[1].client.call("AuthStatus", rpc.AuthStatusRequest())
            if not status.ok or status.reply.authRevision != self._auth_revision:
                raise Mismatch(f"{name}\n{wire.show(request)}auth revision: expected "
                               f"{self._auth_revision}, got {status}")
        return new.ok

    def _doubles(self, request):
        """A range granted again, to a role with another one from the same key: etcd then keeps the
        former type beside the new one (its pull request 21845)."""
        known = self._ranges.get(request.name, set())
        wanted = request.perm.key, request.perm.range_end
        return wanted in known and any(key == wanted[0] for key, _ in known - {wanted})

    def _learn_range(self, name, request):
        if name == "RoleGrantPermission":
            self._ranges.setdefault(request.name, set()).add(
                (request.perm.key, request.perm.range_end))
        elif name == "RoleRevokePermission":
            self._ranges[request.role].discard((request.key, request.range_end))
        elif name == "RoleDelete":
            self._ranges.pop(request.role, None)

    def _learn_password(self, name, request):
        if name == "UserDelete":
            self._passwords.pop(request.name, None)
        elif name == "UserAdd" and not request.options.no_password:
            self._passwords[request.name] = request.password
        elif name == "UserChangePassword" and request.name in self._passwords:
            self._passwords[request.name] = request.password

    def _count(self, name, request):
        """AUTH-005: every change counts, except what changes nothing."""
        held = self._roles.setdefault(getattr(request, "user", ""), set())
        if name == "AuthEnable" or (name == "UserGrantRole" and request.role in held):
            return
        if name == "AuthDisable" and not self._enabled:
            return
        self._auth_revision += 1
        self._learn_password(name, request)
        self._learn_range(name, request)
        if name == "UserGrantRole":
            held.add(request.role)
        elif name == "UserRevokeRole":
            self._roles[request.name].discard(request.role)
        elif name in ("UserAdd", "UserDelete"):
            self._roles[request.name] = set()
        elif name == "RoleDelete":
            for roles in self._roles.values():
                roles.discard(request.role)


def run_seed(seed, pair, requests, trace):
    """Whether all answers were right, and how many requests were denied and allowed."""
    run = Run(seed, pair, trace)
    for number in range(1, requests + 1):
        try:
            run.step()
            if number == requests:
                run.clean_up()
        except Mismatch as problem:
            print(f"MISMATCH: seed {seed}, step {number}: {problem}\nAgain: --seed {seed}",
                  flush=True)
            return False, run
    return True, run


def run_seeds(seeds, pair, requests, trace, seconds):
    """The exit code. No seed begins after so many seconds."""
    denied = allowed = 0
    began = time.monotonic()
    for seed in seeds:
        start = time.monotonic()
        if start - began > seconds:
            print(f"{seconds} s are over: {seeds[-1] - seed + 1} seeds are left out")
            break
        right, run = run_seed(seed, pair, requests, trace)
        print(f"seed {seed}: {'ok' if right else 'failed'}, {run.allowed} allowed, "
              f"{run.denied} denied, {time.monotonic() - start:.1f} s", flush=True)
        if not right:
            return 1
        denied += run.denied
        allowed += run.allowed
    if len(seeds) > 5 and min(denied, allowed) < 30:
        print("too few requests were denied or allowed: the test does not say much")
        return 1
    return 0


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--etcdd", required=True, help="path of the etcdd binary")
    members.add_standby_option(parser)
    parser.add_argument("--seeds", type=int, default=50)
    parser.add_argument("--seconds", type=int, default=3600, help="begin no seed after that time")
    parser.add_argument("--requests", type=int, default=300)
    parser.add_argument("--seed", type=int, help="only this seed")
    parser.add_argument("--trace", action="store_true", help="print every request")
    arguments = parser.parse_args()
    reference_path = members.reference_or_skip()
    seeds = members.seeds_of_run(arguments.seeds) if arguments.seed is None else [arguments.seed]
    flags = ["--bcrypt-cost=4"]
    with members.Server("etcd", reference_path, flags).start() as reference, \
            arguments.kind("etcdd", arguments.etcdd, flags).start() as ours:
        return run_seeds(seeds, [reference, ours], arguments.requests, arguments.trace,
                         arguments.seconds)


if __name__ == "__main__":
    sys.exit(main())
