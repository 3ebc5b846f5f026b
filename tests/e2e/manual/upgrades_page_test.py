#!/usr/bin/env python3
"""The commands of docs/upgrades.md, and what a member does beside one that is too old."""

import json
import os
import re

import polling
import released
from manual import reader

_APPLY = "etcddutl cluster apply --yes"
_DATA = "/var/lib/etcdd"
_WAL = f"{_DATA}/member/wal"
_TOO_OLD = "runs etcdd 1.4, which is too old for this version"
# Answers at a peer port from the files in pages/. A page that is missing gets 503 with pages/other.
_STAND_IN = """
import http.server, pathlib

class Peer(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_GET(self):
        page = pathlib.Path("pages" + self.path)
        body = (page if page.is_file() else pathlib.Path("pages/other")).read_bytes()
        self.send_response(200 if page.is_file() else 404 if self.path[1:7] == "etcdd/" else 503)
        self.send_header("X-Etcd-Cluster-ID", pathlib.Path("pages/id").read_text())
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    do_POST = do_GET

http.server.ThreadingHTTPServer(("", 2380), Peer).serve_forever()
"""


def _etcdd(m, state, count=2):
    members = ",".join(f"m{n}=http://10.0.0.{n}:2380" for n in range(1, count + 1))
    return (f"etcdd --name {m.name} --data-dir {_DATA} --initial-cluster-state {state} "
            f"--initial-cluster {members} "
            f"--listen-peer-urls http://{m.ip}:2380 "
            f"--initial-advertise-peer-urls http://{m.ip}:2380")


class UpgradesPageTest(reader.PageTest):
    page = "docs/upgrades.md"

    def pack(self, desk, package, programs):
        """A package for the stand-in for apt-get."""
        desk.do("rm -rf tree && mkdir tree")
        for name in "etcdd", "etcddutl":
            desk.do(f"ln -s {os.path.abspath(programs(name))} tree/{name}")
        desk.do(f"tar -chf {package} -C tree etcdd etcddutl")

    def assert_all_run(self, program, desk, machines):
        for m in machines:
            pid, = m.servers()
            m.do(f"cmp /proc/{pid}/exe {os.path.abspath(program)}")
            self.assert_value(desk, "greeting", "hello", f"https://{m.ip}:2379")

    def test_from_the_previous_release_and_back(self):
        self.mount_share()
        desk, machines = self.machine("desk"), [*self.three(), self.machine("m4")]
        old = released.program
        self.pack(desk, "old.deb", old)
        self.pack(desk, "etcdd_new.deb", self.programs().get)
        for m in machines:
            for name in "etcdd", "etcddutl":
                m.install_copy(name, old(name))
        desk.do(f"{old('etcddutl')} init m1=10.0.0.1 m2=10.0.0.2 m3=10.0.0.3 m4=10.0.0.4 "
                "--standby m4 --backup-url file:///mnt/backups/etcd")
        desk.do(f"{old('etcddutl')} cluster apply --yes --package old.deb")
        desk.do(". cluster/admin/etcdctl.env && etcdctl put greeting hello")
        members = desk.do("etcdctl member list")

        def assert_cluster_runs(program, key):
            self.assert_all_run(program, desk, machines[:3])
            machines[3].do(f"cmp /proc/{machines[3].servers()[0]}/exe {os.path.abspath(program)}")
            self.assertEqual(desk.do("etcdctl member list"), members)
            revision = json.loads(desk.do(f"etcdctl put {key} 1 -w json"))["header"]["revision"]
            desk.insist("ETCDCTL_ENDPOINTS=https://10.0.0.4:2379 etcdctl get --consistency s "
                        f"{key} | grep {key}")
            desk.insist("etcddutl backup list file:///mnt/backups/etcd -w json | "
                        f"grep -E '\"revision\": ?{revision}\\b'")
            desk.insist("etcddutl cluster status")

        before = [m.servers() for m in machines]
        desk.do(f"etcddutl init renew && {_APPLY}")
        self.assertEqual([m.servers() for m in machines], before)
        self.follow(self.below("Upgrade a cluster"), desk)
        assert_cluster_runs(self.programs()["etcdd"], "upgraded")
        desk.insist(f"{old('etcddutl')} cluster status")
        desk.do(_APPLY + " --package old.deb")
        assert_cluster_runs(old("etcdd"), "rolled-back")

    def test_a_volume_that_was_left_behind(self):
        m = self.machine("m1")
        m.serve(f"etcd --data-dir {_DATA}")
        m.do("etcdctl put k old")
        m.end()
        m.do(f"cp -a {_WAL} /var/lib/disk")
        m.serve(f"etcdd --data-dir {_DATA} --take-over-etcd-data")
        m.do("etcdctl put k new")
        m.end()
        m.do(f"mv {_DATA}/member/member.etcd {_DATA}")
        m.do(f"rm {_DATA}/member.etcd/wal/* && mount --bind /var/lib/disk {_WAL}")
        self.follow(self.below("A volume that an earlier release left behind"), m)
        m.serve(f"etcdd --data-dir {_DATA}")
        self.assert_value(m, "k", "new")
        m.do(f"mountpoint {_WAL}")

    def start_stand_in(self, m, **pages):
        """Returns the file in which it logs each request."""
        for name, text in {"id": "0", "other": "", **pages}.items():
            m.write(f"pages/{name}", text)
        m.write("peer.py", _STAND_IN)
        log = m.start("python3 peer.py")
        m.insist(f"curl -s http://{m.ip}:2380/id")
        return log

    def stop_cluster_and_age_the_last(self, machines):
        """Founds a cluster, stops it, and starts a stand-in for 1.4.0 on the last machine."""
        for m in machines:
            m.launch(_etcdd(m, "new", len(machines)))
        for m in machines:
            m.await_servers()
        last = machines[-1]
        header = json.loads(last.do("etcdctl put k v -w json"))["header"]
        version = json.loads(last.do(f"curl -s http://{last.ip}:2380/version"))
        members = last.do(f"curl -s http://{last.ip}:2380/members")
        for m in machines:
            m.end()
        return self.start_stand_in(last, id=f"{header['cluster_id']:x}", members=members,
                                   version=json.dumps(version | {"etcdd": "1.4.0"}))

    def assert_refused(self, m, state):
        code, output = m.run(_etcdd(m, state))
        self.assertEqual(code, 1, output)
        self.assertIn(_TOO_OLD + ". Upgrade the old members to 1.5.0 first", output)

    def assert_waits(self, m, count, reason):
        log = m.start(_etcdd(m, "auto", count))
        polling.until("its reason", lambda: re.search(f"waits to join.*{reason}", log.read_text()))
        m.do(f"test ! -e {_WAL}")
        return log

    def test_a_member_does_not_start_if_its_quorum_needs_one_that_is_too_old(self):
        m1, m2 = self.machine("m1"), self.machine("m2")
        requests = self.stop_cluster_and_age_the_last([m1, m2])
        log = m1.do(f"sha256sum {_WAL}/*.wal")
        self.assert_refused(m1, "existing")
        self.assertEqual(m1.do(f"sha256sum {_WAL}/*.wal"), log)
        self.assertNotRegex(requests.read_text(), "POST|/raft")

        # Only the version has kept it from starting.
        m2.do("sed -i s/1.4.0/1.5.0/ pages/version")
        log = m1.start(_etcdd(m1, "existing"))
        polling.until("its raft messages", lambda: "/raft" in requests.read_text())
        self.assertNotIn("too old", log.read_text())

    def test_a_quorum_starts_and_names_the_member_that_is_too_old(self):
        machines = self.three()
        self.stop_cluster_and_age_the_last(machines)
        logs = [m.start(_etcdd(m, "existing", 3)) for m in machines[:2]]
        machines[0].insist("etcdctl put k new")
        polling.until("the error", lambda: all(_TOO_OLD in log.read_text() for log in logs))

    def test_a_new_member_writes_no_wal_beside_one_that_is_too_old(self):
        m1, m2 = self.machine("m1"), self.machine("m2")
        self.stop_cluster_and_age_the_last([m1, m2])
        members = json.loads(m2.do("cat pages/members"))
        m2.write("pages/members", json.dumps([each | {"clientURLs": []} for each in members]))
        m1.do(f"rm -r {_DATA}")
        self.assert_refused(m1, "new")
        m1.do(f"test ! -e {_WAL}")

    def test_an_empty_member_does_not_ask_to_join_one_that_is_too_old(self):
        m1, m2 = self.machine("m1"), self.machine("m2")
        requests = self.stop_cluster_and_age_the_last([m1, m2])
        m1.do(f"rm -r {_DATA}")
        self.assert_waits(m1, 2, _TOO_OLD)
        self.assertNotRegex(requests.read_text(), "POST|/raft")

    def test_the_version_of_another_cluster_does_not_count(self):
        m1, m2, m3 = machines = self.three()
        self.stop_cluster_and_age_the_last(machines)
        m3.write("pages/id", "f00")
        m2.start(_etcdd(m2, "existing", 3))
        m2.insist(f"curl -sf http://{m2.ip}:2380/members")
        m1.do(f"rm -r {_DATA}")
        log = self.assert_waits(m1, 3, "its peers are of different clusters")
        self.assertNotIn("too old", log.read_text())

    def test_an_empty_member_names_an_empty_one_that_is_too_old(self):
        m1, m2 = self.machine("m1"), self.machine("m2")
        self.start_stand_in(m2, other="this member is empty, id d1, proof 9f3c, attempt 3: why")
        self.assert_waits(m1, 2, "1.1 or older, which is too old")


if __name__ == "__main__":
    reader.main(UpgradesPageTest)
