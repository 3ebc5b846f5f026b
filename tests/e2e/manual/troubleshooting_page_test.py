#!/usr/bin/env python3
"""The commands of docs/troubleshooting.md answer where they are needed: without a majority."""

import polling
from manual import reader


class TroubleshootingPageTest(reader.PageTest):
    page = "docs/troubleshooting.md"

    def test_the_last_of_three_members(self):
        desk, m1, *others = self.init_cluster()
        for m in others:
            m.do("systemctl stop etcdd")
        polling.until("the loss of the leader", lambda: "there is no leader" in m1.do(
            "journalctl -u etcdd -p warning"))
        for heading in "Run doctor", "Read the log", "The disk is full":
            self.follow(self.below(heading), desk)
        desk.do("etcddutl top --once --sort bytes")

    def test_a_member_does_not_start(self):
        desk, m1 = self.init_cluster(count=1)
        m1.do("systemctl stop etcdd && chown -R root /var/lib/etcdd/member/wal")
        m1.do("! systemctl start etcdd")
        self.follow(self.below("A member does not start"), desk)

    def test_du_answers_when_the_database_is_full(self):
        desk, _ = self.init_cluster("--set ETCD_QUOTA_BACKEND_BYTES=16777216", count=1)
        put = "head -c 750000 /dev/urandom | base64 | etcdctl put /registry/events/large"
        polling.until("a full database", lambda: "space exceeded" in desk.run(put)[1])
        self.assertIn("/registry/events/", desk.do("etcddutl du /registry/ --depth 2"))


if __name__ == "__main__":
    reader.main(TroubleshootingPageTest)
