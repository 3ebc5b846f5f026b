"""Clients send random requests at the same time to clusters of etcd 3.7 and etcdd, while users,
roles and leases change: all members keep the same keys, users, roles and leases.

  mixed_soak_test.py                            some seconds
  mixed_soak_test.py --seconds 3600 --rate 30   an hour; so many requests a second to each cluster
  mixed_soak_test.py --seed 7                   the same requests, in an order that time decides

Two clusters run side by side, one with simple tokens and one with JWT. The members are compared
every 30 seconds and at the end. The program is copied first, so it may be built anew meanwhile.

Exit code 77: etcd cannot be built here (build_etcd.sh).
"""

import os
import random
import shutil
import tempfile
import time

import logins
import member
import mixed_case
import mixed_soak
import seeds
from mixed_case import ETCD_FLAGS, OURS, MixedCase, kind_of

_SECONDS = mixed_case.option("--seconds", 10)
_RATE = mixed_case.option("--rate", 100)
_SEED = mixed_case.option("--seed", seeds.choose())
_ROUND_SECONDS = min(30, _SECONDS / 3)
_FLAGS = ("--bcrypt-cost", "4", "--unsafe-no-fsync")


class MixedSoakTest(MixedCase):
    ticks = ("--heartbeat-interval", "200", "--election-timeout", "2000")

    def test_members_stay_equal(self):
        print(f"seed {_SEED}", flush=True)
        scratch = tempfile.TemporaryDirectory(prefix="etcdd-e2e-")
        self.addCleanup(scratch.cleanup)
        os.environ["ETCDD_BINARY"] = shutil.copy(member.etcdd_binary(), scratch.name)
        secret = os.path.join(scratch.name, "secret")
        with open(secret, "w", encoding="ascii") as file:
            file.write("only for this test")
        loads = [self.load("simple tokens", "simple", takes_over=True),
                 self.load("JWT", f"jwt,sign-method=HS256,priv-key={secret}", takes_over=False)]

        begun = time.monotonic()
        too_long = member.deadline(_SECONDS + 5 * member.PATIENCE_SECONDS)
        while time.monotonic() < begun + _SECONDS or any(load.missing() for load in loads):
            self.assertFalse(too_long(), f"never seen: {[load.missing() for load in loads]}")
            clients = [one for load in loads for one in load.start(_ROUND_SECONDS, _RATE)]
            for client in clients:
                client.result()
            for load in loads:
                revision = self.same_state(load)
                print(f"{time.monotonic() - begun:.0f} s, {load.name}: equal at revision "
                      f"{revision} after {sum(load.outcomes.values())} requests", flush=True)
                load.stir()
        for load in loads:
            print(load.report(), flush=True)
            for m in load.members:
                self.no_panic(m)

    def load(self, name, tokens, takes_over):
        """Two members of etcd and one of etcdd that joins; then etcdd may take one of them over."""
        flags = (*_FLAGS, "--auth-token", tokens)
        cluster = self.started(2, *self.ticks, *ETCD_FLAGS, *flags, "--corrupt-check-time", "0s",
                               kind=kind_of(self.release, verifies=False))
        ours = [self.add(cluster, member.Member, (*OURS, *flags))]
        members = list(cluster.members)
        if takes_over:
            self.assertEqual(members[1].terminate(), 0)
            members[1] = self.heir(members[1])
            members[1].args += flags
            self.renew(members[1].start())
            ours.append(members[1])
        logins.turn_on(self.clients[self.leader_among(members)])
        load = mixed_soak.Load(name, members, ours, random.Random(f"{_SEED} {name}"))
        self.addCleanup(load.close)
        return load

    def same_state(self, load):
        """A difference counts once it stays: leases end meanwhile, and a request that timed out
        may still be applied. The answer is the revision."""
        over = member.deadline(2 * member.PATIENCE_SECONDS)
        while True:
            for m in load.members:
                if not m.alive():
                    self.fail(f"{m.name} has ended: {m.log_text()[-3000:]}")
            try:
                states = [load.state_of(m) for m in load.members]
                for m, state in zip(load.members, states):
                    state["hash"] = self.hash_at(m, state["revision"])
                differing = {part: [state[part] for state in states] for part in states[0]
                             if any(state[part] != states[0][part] for state in states)}
                if not differing and states[0]["hash"] is not None:
                    return states[0]["revision"]
            except (mixed_soak.Refused, OSError) as error:
                differing = error
            self.assertFalse(over(), f"{load.name}, seed {_SEED}: {differing}")
            time.sleep(0.3)


if __name__ == "__main__":
    mixed_case.main(MixedSoakTest)
