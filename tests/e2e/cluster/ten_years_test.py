#!/usr/bin/env python3
"""A cluster from `etcddutl init` lives through ten years of events, in the order of a seed.
`cluster apply` makes each change while a client writes. After each step every member serves and has
all acknowledged writes, every valid certificate gets in, and no other one does.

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

import grpc
from google.protobuf import json_format

import api
import backup_case
import member
import polling
import seeds
from checked_writer import CheckedWriter
from manual import machine, reader

parser = argparse.ArgumentParser()
parser.add_argument("--seeds", type=int, default=2)
parser.add_argument("--first-seed", type=int, default=seeds.choose())
OPTIONS, sys.argv[1:] = parser.parse_known_args()

DAY_SECONDS = 86400
VALID_DAYS = 730
STEP_DAYS = 281  # thirteen steps are ten years
EVENTS = ("add", "remove", "issue", "issue", "renew", "revoke", "revoke", "rotate", "rotate",
          "rotate", "lose_machine", "lose_directory", "edit_badly")
BAD_LINES = ("export ETCD_LOG_LEVEL=warn", "ETCD_LOG_LEVEL=warn # quiet", "ETCD_ELECTION_TIMEOUT=1",
             "ETCD_CLIENT_CRL_FILE=/etc/etcdd/absent", "ETCD_KEY_FILE=/etc/etcdd/ca.crt",
             "ETCD_LISTEN_METRICS_URLS=http://10.0.0.77:2381")
NO_REPLY = OSError, http.client.HTTPException
X509_V_FLAG_NO_CHECK_TIME = 0x200000


@dataclasses.dataclass
class Credential:
    """A certificate and its key, which their holder keeps for ever."""

    name: str
    context: ssl.SSLContext
    ca: int
    last_day: int
    is_revoked: bool = False


class Gateway(contextlib.nullcontext):
    """The administrator's client of one member. gRPC's client would check certificates by the real
    calendar."""

    def __init__(self, test, m):
        super().__init__(self)
        self._test, self._member = test, m

    def put(self, key, value):
        reply = self._test.call(self._member, "kv/put", {"key": _text(key), "value": _text(value)})
        if not reply:
            raise grpc.RpcError(f"{self._member.name} has not answered")
        return json_format.ParseDict(reply, api.message("PutResponse")())

    def get(self, key, range_end, limit):
        body = {"key": _text(key), "range_end": _text(range_end), "limit": limit}
        return json_format.ParseDict(self._test.insist(self._member, "kv/range", body),
                                     api.message("RangeResponse")())


def _text(data):
    return base64.b64encode(data).decode()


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
        self.writer.stop()

    def create(self):
        subprocess.run(["ip", "neighbour", "flush", "all"], check=True)
        self.desk = self.machine("desk")
        self.members = {m.name: m for m in self.three()}
        self.clients = {"admin"}  # those that are not revoked
        self.credentials = {}  # by the certificate's text
        self.latest = {}  # by the client's name
        self.trusted = [0]  # the CAs are numbered
        self.next_step = "trust"
        self.has_old_ca_key = True
        self.renewed_on = 0
        self.set_day(0)
        library = shutil.copy(os.environ["SLOW_CLOCK_LIBRARY"], machine.scratch())
        clock = [f"LD_PRELOAD={library}", f"SLOW_CLOCK_FILE={machine.scratch()}/clock"]
        self.desk.do(f"export {' '.join(clock)} && touch etcdd_1.deb")
        self.init("m1=10.0.0.1 m2=10.0.0.2 m3=10.0.0.3 --san '*.etcd.example' --set " +
                  " --set ".join(clock))
        self.hand_out()
        self.writer = self.enterContext(CheckedWriter(
            [lambda: list(self.members.values())], per_second=5, rotates=True,
            connect=functools.partial(Gateway, self)))
        self.check()

    def set_day(self, day):
        self.day = day
        new = machine.scratch() / "clock.new"
        new.write_text(str(-day * DAY_SECONDS))
        new.chmod(0o644)
        new.rename(new.with_suffix(""))

    def apply(self):
        """The command. Of two voters, the quorum needs both."""
        flag = " --allow-downtime" if len(self.members) < 3 else ""
        return "etcddutl cluster apply --yes --package etcdd_1.deb" + flag

    def init(self, arguments):
        self.desk.do(f"etcddutl init {arguments} && {self.apply()}")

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
        with contextlib.closing(connection), contextlib.suppress(*NO_REPLY):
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
        return polling.until(f"{m.name} answers {path}", lambda: self.call(m, path, body),
                             pause_seconds=0.2)

    def check(self):
        everything = {"key": "AA==", "range_end": "AA==", "count_only": True}
        self.writer.wait_for(1, self.members.values())
        for m in self.members.values():
            self.writer.check(Gateway(self, m))
            for each in self.credentials.values():
                is_valid = (not each.is_revoked and each.ca in self.trusted
                            and self.day < each.last_day)
                polling.until(f"{m.name} to {'accept' if is_valid else 'refuse'} {each}",
                              lambda m=m, each=each, is_valid=is_valid: is_valid == bool(self.call(
                                  m, "kv/range", {**everything, "serializable": True}, each)))
        for name in self.clients:
            self.assertLess(self.day, self.latest[name].last_day)
            self.assertIn(self.latest[name].ca, self.trusted)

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
        name = self.random.choice(unused)
        self.members[name] = m = self.fresh_machine(name)
        self.init(f"add {name}={m.ip}")

    def remove(self):
        m = self.members.pop(self.random.choice(sorted(self.members)))
        self.init(f"remove {m.name}")
        self.assertEqual((m.servers(), m.path("/etc/etcdd").exists()), ([], False))
        self.scrap(m)

    def lose_machine(self):
        if len(self.members) < 3:  # the other one would have no quorum
            self.add()
            self.check()
        name = self.random.choice(sorted(self.members))
        self.scrap(self.members.pop(name))
        self.members[name] = self.fresh_machine(name)
        self.desk.do(self.apply())

    def issue(self, name=None):
        name = name or self.random.choice(sorted({"app", "alice@example.com"} - self.clients))
        self.desk.do(f"etcddutl init client {name}")
        self.clients.add(name)
        self.hand_out()

    def revoke(self):
        name = self.random.choice(sorted(self.clients))
        own = [each for each in self.credentials.values() if each.name == name]
        if self.random.random() < 0.3:
            self.desk.do(f"rm -r cluster/{name}")
        self.assertEqual("rotate the CA" in self.desk.do(f"etcddutl init revoke {name}"),
                         not self.has_old_ca_key)
        for each in own:
            each.is_revoked = True
        self.clients.remove(name)
        if name == "admin":
            self.issue(name)
        self.desk.do(self.apply())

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
        # The machines then know every client's certificate, so the rebuilt directory learns them.
        self.desk.do(f"{self.apply()} && rm -r cluster")
        for name in self.members:
            self.follow(self.changed("Rebuild a lost directory", "m1", name)[:3], self.desk)
        self.follow(self.below("Rebuild a lost directory")[3:], self.desk)
        self.assertEqual([m.servers() for m in self.members.values()], processes)
        self.check()
        self.trusted.append(self.trusted[-1] + 1)
        self.next_step, self.has_old_ca_key = "issue", False
        for name in self.clients - {"admin"}:
            self.desk.do(f"etcddutl init client {name}")
        self.hand_out()

    def edit_badly(self):
        members = self.members.values()
        installed = "sha256sum /etc/default/etcdd* /etc/etcdd/* /etc/etcdd/.*.env*"
        files, processes = [m.do(installed) for m in members], [m.servers() for m in members]
        self.desk.do(f"sed -i '$a {self.random.choice(BAD_LINES)}' cluster/*/etcdd.env")
        self.assertNotEqual(self.desk.run(self.apply())[0], 0)
        self.assertEqual([m.do(installed) for m in members], files)
        self.assertLessEqual(sum(m.servers() != old for m, old in zip(members, processes)), 1)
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
