#!/usr/bin/env python3
"""The commands of docs/undo.md do what it says."""

import json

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

    def await_archive(self, revision):
        def has_it():
            code, output = self.m.run(f"etcddutl backup list {URL} -w json")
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
