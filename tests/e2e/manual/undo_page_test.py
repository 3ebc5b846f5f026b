#!/usr/bin/env python3
"""The commands of docs/undo.md do what it says."""

import copy
import re

import registry
from archived import await_archived, listed_on
from manual import reader

SETTINGS = "--env-file cluster/m1/etcdd.env"


class UndoPageTest(reader.PageTest):
    page = "docs/undo.md"

    def setUp(self):
        super().setUp()
        self.desk, self.m1 = self.init_cluster(count=1)
        self.listed = listed_on(self.desk, SETTINGS)
        await_archived(self.listed, 2)

    def test_keys_under_a_prefix(self):
        self.desk.do("etcdctl put /app/password hush && etcdctl del --prefix /app/")
        self.follow(self.below("Keys under a prefix"), self.desk)
        self.assert_value(self.desk, "/app/password", "hush")

    def test_a_time_that_is_compacted(self):
        self.desk.do("etcdctl put /app/password hush")
        await_archived(self.listed, 3)
        _, look, undo = copy.deepcopy(self.below("Keys under a prefix"))
        before = self.desk.do("date -u +%FT%T.%NZ").strip()
        look.text = look.text.replace("--revision 3", f"--time {before}")
        self.desk.do("etcdctl del --prefix /app/ && etcdctl compact 4")
        await_archived(self.listed, 4)
        self.follow([look, undo], self.desk)
        self.assert_value(self.desk, "/app/password", "hush")

    def test_the_examples_of_the_help(self):
        desk = self.desk
        desk.do("unset ${!ETCDCTL_*}; etcddutl du --env-file cluster/admin/etcdctl.env")
        connect, look, by_revision, by_time = re.findall(
            r"^  ((?:\.|etcddutl) .*)", desk.do("etcddutl undo --help"), re.MULTILINE)
        desk.do(f"{connect} && etcdctl put /app/password hush && etcdctl del --prefix /app/")
        desk.do(by_revision.replace("41", re.search(r"--revision (\d+)", desk.run(look)[1])[1]))
        self.assert_value(desk, "/app/password", "hush")
        await_archived(self.listed, 5)
        by_time = by_time.replace("-10m", desk.do("date -u +%FT%T.%NZ").strip())
        desk.do("etcdctl del --prefix /app/ && etcdctl compact 6")
        await_archived(self.listed, 6)
        desk.do(by_time)
        self.assert_value(desk, "/app/password", "hush")

    def test_a_namespace(self):
        shop = registry.Object("namespaces/shop", form="json")
        web = registry.Object("deployments/shop/web", form="json")
        replicas = registry.Object("replicasets/shop/web", web, form="json")
        pod = registry.Object("pods/shop/web-1", replicas, form="json")
        for one, terminating in (shop, 0), (web, 0), (replicas, 0), (pod, 0), (shop, 1):
            self.desk.do(f"etcdctl put {one.key.decode()} '{one.value(terminating).decode()}'")
        for one in pod, replicas, web, shop:
            self.desk.do(f"etcdctl del {one.key.decode()}")
        self.desk.do("etcdctl compact 11")
        await_archived(self.listed, 11)
        self.follow(self.below("A Kubernetes namespace"), self.desk)
        self.assert_value(self.desk, shop.key.decode(), shop.value().decode())

    def test_lost_writes(self):
        self.desk.do("etcdctl put /stock 9 && etcdctl put /orders/17 paid && etcdctl put /stock 8")
        await_archived(self.listed, 5)
        self.m1.do("systemctl stop etcdd && cp -r /var/lib/etcdd m1.old && scp -r m1.old desk:")
        self.m1.do("etcddutl restore --env-file /etc/default/etcdd --revision 3 --yes"
                   " && systemctl start etcdd")
        self.desk.do("etcdctl put /stock 5")
        await_archived(self.listed, 2_000_000_001)
        self.follow(self.below("Lost writes"), self.desk)
        self.assert_value(self.desk, "/orders/17", "paid")
        self.assert_value(self.desk, "/stock", "5")
        self.assertIn("after revision 3 expire with it",
                      self.m1.do("etcddutl backup accept-loss --env-file /etc/default/etcdd"))


if __name__ == "__main__":
    reader.main(UndoPageTest)
