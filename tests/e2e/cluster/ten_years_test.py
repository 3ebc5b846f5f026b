#!/usr/bin/env python3
"""A cluster from `etcddutl init` lives through ten years of events, in the order of a seed.
After each step every member serves, every valid certificate gets in, and no other one does.

The calendar of the members and of `etcddutl` jumps ahead, so certificates really expire."""

import argparse
import base64
import contextlib
import dataclasses
import functools
import http.client
import json
import os
import random
import shutil
import ssl
import subprocess
import sys
import time
import unittest

import backup_case
import member
from manual import machine, reader

parser = argparse.ArgumentParser()
parser.add_argument("--seeds", type=int, default=2)
parser.add_argument("--first-seed", type=int, default=1)
OPTIONS, sys.argv[1:] = parser.parse_known_args()

DAY_SECONDS = 86400
VALID_DAYS = 730
STEP_DAYS = 281  # thirteen steps are ten years
EVENTS = ("add", "remove", "issue", "issue", "renew", "revoke", "revoke", "rotate", "rotate",
          "rotate", "lose_machine", "lose_directory", "edit_badly")
BAD_LINES = ("export ETCD_LOG_LEVEL=warn", "ETCD_LOG_LEVEL=warn # quiet", "ETCD_ELECTION_TIMEOUT=1",
             "ETCD_CLIENT_CRL_FILE=/etc/etcdd/absent", "ETCD_KEY_FILE=/etc/etcdd/ca.crt",
             "ETCD_LISTEN_METRICS_URLS=http://10.0.0.77:2381")
X509_V_FLAG_NO_CHECK_TIME = 0x200000


@dataclasses.dataclass
class Credential:
    """A certificate and its key, which their holder keeps for ever."""

    name: str
    context: ssl.SSLContext
    ca: int
    last_day: int
    is_recorded: bool = True
    is_revoked: bool = False


class TenYearsTest(reader.PageTest):
    page = "docs/tls-cluster.md"

    @classmethod
    def programs(cls):
        return {"etcdd": member.etcdd_binary(), "etcddutl": backup_case.utl_binary()}

    def live(self, seed):
        self.random = random.Random(seed)
        self.create()
        for event in self.random.sample(EVENTS, len(EVENTS)):
            print(f"seed {seed}, day {self.day}: {event}", flush=True)
            getattr(self, event)()
            self.check()
            if self.day + STEP_DAYS > self.renewed_on + VALID_DAYS:
                self.renew()
            self.set_day(self.day + STEP_DAYS)
        self.check()

    def create(self):
        subprocess.run(["ip", "neighbour", "flush", "all"], check=True)
        self.desk = self.machine("desk")
        self.members = {m.name: m for m in self.three()}
        self.removed = set()
        self.clients = {"admin"}  # those that are not revoked
        self.credentials = {}  # by the certificate's text
        self.latest = {}  # by the client's name
        self.trusted = [0]  # the CAs are numbered
        self.next_step = "trust"
        self.has_old_ca_key = True
        self.renewed_on = self.writes = 0
        self.set_day(0)
        library = shutil.copy(os.environ["SLOW_CLOCK_LIBRARY"], machine.scratch())
        clock = [f"LD_PRELOAD={library}", f"SLOW_CLOCK_FILE={machine.scratch()}/clock"]
        self.desk.do(f"export {' '.join(clock)} && touch etcdd_1.deb")
        self.init("m1=10.0.0.1 m2=10.0.0.2 m3=10.0.0.3 --san '*.etcd.example' --set " +
                  " --set ".join(clock))
        self.hand_out()
        self.check()

    def set_day(self, day):
        self.day = day
        new = machine.scratch() / "clock.new"
        new.write_text(str(-day * DAY_SECONDS))
        new.chmod(0o644)
        new.rename(new.with_suffix(""))

    def printed_installs(self, arguments):
        blocks = self.desk.do(f"etcddutl init {arguments}").split("\n\n")
        return [block for block in blocks if block.startswith("  scp ")]

    def init(self, arguments):
        for block in self.printed_installs(arguments):
            self.desk.do(block)

    def hand_out(self, keeps_ca=False):
        """Gives each client the files in its folder. Until then it uses those that it has."""
        for name in sorted(self.clients):
            folder = self.desk.path(f"cluster/{name}")
            context = ssl.create_default_context(cafile=folder / "ca.crt")
            context.verify_flags |= ssl.VERIFY_X509_STRICT | X509_V_FLAG_NO_CHECK_TIME
            context.load_cert_chain(folder / "client.crt", folder / "client.key")
            ca = self.latest[name].ca if keeps_ca else self.trusted[-1]
            self.latest[name] = self.credentials.setdefault(
                (folder / "client.crt").read_text(),
                Credential(name, context, ca, self.day + VALID_DAYS))
            self.latest[name].context = context

    def call(self, m, path, body, credential=None):
        """The reply, or None if the member refuses the connection or the request."""
        credential = credential or self.latest["admin"]
        context = credential.context
        # With an earlier or revoked certificate, only the member's decision is of interest.
        if credential is not self.latest[credential.name] or credential.is_revoked:
            context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        connection = http.client.HTTPSConnection(m.ip, 2379, timeout=30, context=context)
        with contextlib.closing(connection), contextlib.suppress(OSError):
            connection.connect()
            if shown := connection.sock.getpeercert():
                self.assertIn(("DNS", "*.etcd.example"), shown["subjectAltName"])
                self.assertGreater(ssl.cert_time_to_seconds(shown["notAfter"]),
                                   time.time() + self.day * DAY_SECONDS)
            connection.request("POST", f"/v3/{path}", json.dumps(body))
            reply = connection.getresponse()
            return json.load(reply) if reply.status == 200 else None
        return None

    def insist(self, m, path, body):
        over = member.deadline()
        while not (reply := self.call(m, path, body)):
            self.assertFalse(over(), f"{m.name} does not answer {path}")
            time.sleep(0.2)
        return reply

    def check(self):
        everything = {"key": "AA==", "range_end": "AA==", "count_only": True}
        for m in self.members.values():
            self.writes += 1
            self.insist(m, "kv/put", {"key": base64.b64encode(b"%d" % self.writes).decode()})
            self.assertEqual(int(self.insist(m, "kv/range", everything)["count"]), self.writes)
            for each in self.credentials.values():
                is_valid = (not each.is_revoked and each.ca in self.trusted
                            and self.day < each.last_day)
                machine.until(f"{m.name} to {'accept' if is_valid else 'refuse'} {each}",
                              lambda m=m, each=each, is_valid=is_valid: is_valid == bool(self.call(
                                  m, "kv/range", {**everything, "serializable": True}, each)))
        for name in self.clients:
            self.assertLess(self.day, self.latest[name].last_day)
            self.assertIn(self.latest[name].ca, self.trusted)

    def listed(self, m):
        return {each["peerURLs"][0]: each["ID"] for each in
                self.insist(m, "cluster/member/list", {"linearizable": True})["members"]}

    def change_members(self, change, body, is_done):
        """Repeats it until the list shows it, because a reply may be lost."""
        m = next(iter(self.members.values()))
        over = member.deadline()
        while not is_done(self.listed(m)):
            self.assertFalse(over(), f"the cluster refuses to {change} {body}")
            if not self.call(m, f"cluster/member/{change}", body):
                time.sleep(0.5)

    def scrap(self, m):
        self._machines.remove(m)
        m.switch_off()

    def fresh_machine(self, name):
        m = self.machine(name)
        # The others remember the hardware address of the machine that had this IP address.
        for other in self.members.values():
            other.do("ip neighbour flush all")
        subprocess.run(["ip", "neighbour", "flush", "all"], check=True)
        return m

    def add(self):
        unused = sorted({"m1", "m2", "m3", "m4"} - {*self.members})
        m = self.fresh_machine(self.random.choice(unused))
        url = f"https://{m.ip}:2380"
        if m.name in self.removed:
            self.change_members("add", {"peerURLs": [url], "isLearner": True},
                                lambda listed: url in listed)
        self.members[m.name] = m
        new, others = self.printed_installs(f"add {m.name}={m.ip}")
        self.desk.do(new)
        self.check()
        self.desk.do(others)

    def remove(self):
        name = self.random.choice(sorted(self.members))
        others, = self.printed_installs(f"remove {name}")
        m = self.members.pop(name)
        url = f"https://{m.ip}:2380"
        self.change_members("remove", {"ID": self.listed(m)[url]}, lambda listed: url not in listed)
        self.scrap(m)
        self.removed.add(name)
        self.desk.do(others)

    def lose_machine(self):
        if len(self.members) < 3:  # the other one would have no quorum
            self.add()
            self.check()
        name = self.random.choice(sorted(self.members))
        self.scrap(self.members.pop(name))
        self.members[name] = self.fresh_machine(name)
        self.desk.do(f"scp -r cluster/{name} etcdd_1.deb {name}: && "
                     f"ssh {name} sh {name}/install.sh etcdd_1.deb")

    def issue(self, name=None):
        name = name or self.random.choice(sorted({"app", "alice@example.com"} - self.clients))
        self.init(f"client {name}")
        self.clients.add(name)
        self.hand_out()

    def revoke(self):
        name = self.random.choice(sorted(self.clients))
        own = [each for each in self.credentials.values() if each.name == name]
        if self.random.random() < 0.3:
            self.desk.do(f"rm -r cluster/{name}")
        self.init(f"revoke {name} | tee printed")
        self.assertEqual("rotate the CA" in self.desk.path("printed").read_text(),
                         not self.has_old_ca_key)
        for each in own:
            each.is_revoked |= each.is_recorded
        self.clients.remove(name)
        if name == "admin":
            self.issue(name)

    def renew(self):
        if not self.has_old_ca_key and self.next_step == "issue":
            self.assertIn("Continue the rotation", self.desk.run("etcddutl init renew")[1])
            self.rotate()
        self.init("renew")
        self.hand_out(keeps_ca=True)
        self.renewed_on = self.day

    def rotate(self):
        """One step, so that other events come between the steps."""
        step = self.next_step
        self.init(f"rotate {step}")
        if step == "trust":
            self.trusted.append(self.trusted[-1] + 1)
        if step == "finish":
            self.trusted, self.has_old_ca_key = self.trusted[-1:], True
        self.next_step = {"trust": "issue", "issue": "finish", "finish": "trust"}[step]
        self.check()
        self.hand_out()

    def lose_directory(self):
        processes = [m.servers() for m in self.members.values()]
        self.desk.do("rm -r cluster")
        for command in self.below("Rebuild a lost directory"):
            result = self.desk.run(command.text.replace("m1 m2 m3", " ".join(self.members)))
            self.assertIsNone(command.fault(*result), result)
        self.assertEqual([m.servers() for m in self.members.values()], processes)
        self.check()
        for each in self.credentials.values():
            each.is_recorded = False
        self.trusted.append(self.trusted[-1] + 1)
        self.next_step, self.has_old_ca_key = "issue", False
        for name in self.clients - {"admin"}:
            self.init(f"client {name}")
        self.hand_out()

    def edit_badly(self):
        first, *others = (self.members[name] for name in sorted(self.members))
        installed = "sha256sum /etc/default/etcdd* /etc/etcdd/* /etc/etcdd/.*.env*"
        before = first.do(installed), [m.servers() for m in others]
        self.desk.do(f"sed -i '$a {self.random.choice(BAD_LINES)}' cluster/*/etcdd.env")
        loop = self.below("Change the settings")[0].text
        loop = loop.replace("m1 m2 m3", " ".join(sorted(self.members)))
        self.assertIn("Error:", self.desk.do(loop))
        self.assertEqual((first.do(installed), [m.servers() for m in others]), before)
        self.desk.do("sed -i '$d' cluster/*/etcdd.env")


for number in range(OPTIONS.first_seed, OPTIONS.first_seed + OPTIONS.seeds):
    setattr(TenYearsTest, f"test_seed_{number:03}",
            functools.partialmethod(TenYearsTest.live, number))

if __name__ == "__main__":
    machine.enter_namespaces()
    # Without an address of its own, a bridge changes its address when a machine comes or goes.
    subprocess.run(["ip", "link", "set", "hub", "address", "52:54:00:00:01:00"], check=True)
    subprocess.run(["ip", "address", "add", "10.0.0.200/24", "dev", "hub"], check=True)
    unittest.main()
