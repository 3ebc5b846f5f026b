#!/usr/bin/env python3
"""The commands of docs/undo.md do what it says."""

import json
import re

import registry
from manual import machine, reader

URL = "file:///mnt/backups/etcd"


class UndoPageTest(reader.PageTest):
    page = "docs/undo.md"

    def setUp(self):
        super().setUp()
        self.m = self.machine("m1")
        self.m.do("mkdir backups && mount -n --bind backups /mnt")
        self.m.serve(f"etcdd --backup-url {URL}")
        self.await_archive(1)

    def await_archive(self, revision, archive=URL):
        def has_it():
            code, output = self.m.run(f"etcddutl backup list {archive} -w json")
            return code == 0 and any(span["to"]["revision"] >= revision
                                     for one in json.loads(output)["timelines"]
                                     for span in one["restorable"])
        machine.until(f"the archive has revision {revision}", has_it)

    def test_keys_under_a_prefix(self):
        self.follow(self.below("Keys under a prefix"), self.m)
        self.assert_value(self.m, "/app/password", "hush")

    def test_from_the_archive(self):
        self.m.do("etcdctl put /app/password hush")
        self.await_archive(2)
        self.m.write("/etc/default/etcdd", f"ETCD_BACKUP_URL={URL}\n")
        look, undo = self.below("Undo from the archive")
        look.text = look.text.replace("-10m", self.m.do("date -u +%FT%T.%NZ").strip())
        self.m.do("etcdctl del --prefix /app/ && etcdctl compact 3")
        self.await_archive(3)
        self.follow([look, undo], self.m)
        self.assert_value(self.m, "/app/password", "hush")

    def test_the_examples_of_the_help_on_a_cluster_from_init(self):
        self.m.end()
        m, desk = self.machine("m2"), self.m
        desk.do("install -d -o etcdd /mnt/own && "
                "etcddutl init m1=10.0.0.2 --backup-url file:///mnt/own && scp -r cluster/m1 m2:")
        m.do(f"mount -n --bind {desk.home}/backups /mnt && cp -r m1 /etc/etcdd")
        m.serve("set -a; . m1/etcdd.env; etcdd")
        desk.insist("etcddutl du --env-file cluster/admin/etcdctl.env")
        connect, look, by_revision, by_time = re.findall(
            r"^  ((?:\.|etcddutl) .*)", desk.do("etcddutl undo --help"), re.MULTILINE)
        desk.do(f"{connect} && etcdctl put /app/password hush && etcdctl del --prefix /app/")
        desk.do(by_revision.replace("41", re.search(r"--revision (\d+)", desk.run(look)[1])[1]))
        self.assert_value(desk, "/app/password", "hush")
        self.await_archive(4, "--env-file cluster/m1/etcdd.env")
        by_time = by_time.replace("-10m", desk.do("date -u +%FT%T.%NZ").strip())
        desk.do("etcdctl del --prefix /app/ && etcdctl compact 5")
        self.await_archive(5, "--env-file cluster/m1/etcdd.env")
        desk.do(by_time)
        self.assert_value(desk, "/app/password", "hush")

    def test_a_namespace(self):
        shop = registry.Object("namespaces/shop", form="json")
        web = registry.Object("deployments/shop/web", form="json")
        replicas = registry.Object("replicasets/shop/web", web, form="json")
        pod = registry.Object("pods/shop/web-1", replicas, form="json")
        for one, terminating in (shop, 0), (web, 0), (replicas, 0), (pod, 0), (shop, 1):
            self.m.do(f"etcdctl put {one.key.decode()} '{one.value(terminating).decode()}'")
        for one in pod, replicas, web, shop:
            self.m.do(f"etcdctl del {one.key.decode()}")
        self.m.do("etcdctl compact 10")
        self.await_archive(10)
        self.follow(self.below("A Kubernetes namespace"), self.m)
        self.assert_value(self.m, shop.key.decode(), shop.value().decode())


if __name__ == "__main__":
    reader.main(UndoPageTest)
