"""What the tests of repairs beside an operator have in common."""

import http.client
import os
import shutil

import api
import case
import wal_file

TICKS = ("--heartbeat-interval", "50", "--election-timeout", "500")
# Without the check a change of members need not wait five seconds.
FLAGS = (*TICKS, "--strict-reconfig-check=false")
WAITS = "the other members cannot add this member again now; trying again"


def note_of(m):
    return os.path.join(m.data_dir, "member", "etcdd.damaged")


def owner_file_of(m):
    return os.path.join(m.data_dir, "member", "snap", "etcdd.owner")


def damage_log(m):
    """Changes a record in the middle of the log."""
    path = m.wal_segments()[-1]
    records = wal_file.records(path)
    offset, record = records[len(records) // 2]
    wal_file.overwrite(path, offset + 8 + len(record) - 1, bytes([record[-1] ^ 1]))


class RepairCase(case.ProcessesTest):

    def serving(self, size, *args, **options):
        """A cluster with some data, whose members have all recorded who they are."""
        cluster = self.started(size, *FLAGS, *args, **options)
        for m in cluster.members:
            self.put_somewhere([m], b"k", b"v")
            if m.program == os.environ["ETCDD_BINARY"]:
                self.until("the owner's file", lambda m=m: os.path.exists(owner_file_of(m)))
        return cluster

    def listed(self, through):
        """{id: peer URL} of all members."""
        reply = self.until("the members", lambda: self.clients[through].MemberList(
            api.message("MemberListRequest")(linearizable=True), timeout=5))
        return {one.ID: one.peerURLs[0] for one in reply.members}

    def id_of(self, m):
        return self.clients[m].status().header.member_id

    def add(self, through, url, **fields):
        return self.until("member add", lambda: self.clients[through].MemberAdd(
            api.message("MemberAddRequest")(peerURLs=[url], **fields), timeout=20)).member.ID

    def remove(self, through, member_id):
        self.until("member remove", lambda: self.clients[through].MemberRemove(
            api.message("MemberRemoveRequest")(ID=member_id), timeout=20))

    def copy_of(self, m):
        """A member on other ports, with the flags of m and a copy of its directory."""
        copy = self.member(*m.args, program=m.program)
        shutil.copytree(m.data_dir, copy.data_dir)
        return copy

    def assert_starts_after_swap(self, m, other):
        """Each listens at the peer URL of the other one, so they need not become ready."""
        def other_serves():
            connection = http.client.HTTPConnection(other.host, other.peer_port, timeout=20)
            try:
                connection.request("GET", "/members")
                return connection.getresponse().status == 200
            finally:
                connection.close()

        m.terminate()
        other.terminate()
        m.peer_port, other.peer_port = other.peer_port, m.peer_port
        other.launch().wait_for_log("restarting local member")
        self.until("the other member", other_serves)
        m.launch().wait_for_log("restarting local member")

    def assert_stops(self, m, text):
        """The member ends by itself, says this, and keeps its log."""
        segments = m.wal_segments() if os.path.isdir(m.wal_dir()) else []
        self.assertEqual(m.wait() if m.alive() else m.run_to_end(), 1, m.log_text())
        self.assertIn(text, m.log()[-1]["error"])
        self.assertTrue(all(map(os.path.exists, segments)))

    def assert_repaired(self, m, former_id):
        m.wait_for_log("this member has its vote again")
        m.wait_for_log(m.ready)
        self.assertNotEqual(self.id_of(m), former_id)
        self.assertEqual(self.clients[m].value(b"k"), b"v")
