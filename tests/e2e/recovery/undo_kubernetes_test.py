#!/usr/bin/env python3
"""`etcddutl undo` below /registry/, with objects as an API server stores them."""

import datetime
import os
import pty
import unittest

import api
import logins
import member
import restore_case
from registry import DEFINITIONS, Object, create, delete_namespace, mark, remove
from restore_case import pairs, revision_of


class RegistryCase(restore_case.RestoreTest):
    def start(self, *args):
        return self.member(*args).start()

    def setUp(self):
        super().setUp()
        self.server = self.start()
        self.kv = self.client(self.server)
        self.shop = Object("namespaces/shop")
        self.secret = Object("secrets/shop/s")

    def undo(self, *flags, **options):
        return self.tool("undo", "--endpoints", self.server.endpoint, *flags, **options)

    def undo_shop(self, *flags):
        return self.undo("--namespace", "shop", "--yes", "-w", "json", *flags)

    def refusal(self, *flags):
        before = revision_of(self.kv)
        said = self.undo("--namespace", "shop", "--yes", *flags, code=1)
        self.assertEqual(revision_of(self.kv), before)
        return said

    def undo_registry(self, revision):
        return self.undo("--prefix", "/registry/", "--revision", revision, "--yes", "-w", "json")

    def write_elsewhere(self, count):
        for _ in range(count):
            self.kv.put(b"/registry/leases/kube-node-lease/n", b"")

    def assert_written_in_order(self, *objects):
        revisions = [self.kv.get(one.key).kvs[0].mod_revision for one in objects]
        self.assertEqual(revisions, sorted(set(revisions)), [one.path for one in objects])

    def assert_warned(self, result, *texts):
        for text in texts:
            self.assertIn(text, "\n".join(result["warnings"]))


def paths(result, action):
    return {one["key"].removeprefix("/registry/") for one in result["differences"]
            if one["action"] == action}


class PrefixTest(RegistryCase):
    def test_each_key_gets_a_revision_of_its_own(self):
        for number in range(5):
            for prefix in b"/a/", b"/registry/pods/shop/", b"/z/":
                revision = self.kv.put(prefix + b"old%d" % number, b"v").header.revision
        self.kv.delete(b"/", range_end=b"0")
        for number in range(5):
            self.kv.put(b"/registry/pods/shop/new%d" % number, b"v")
        before = revision_of(self.kv)
        self.undo("--prefix", "", "--revision", revision, "--yes")
        self.assertEqual(revision_of(self.kv) - before, 5 + 5 + 1)  # the others share a Txn
        self.assertEqual(len(pairs(self.kv)), 15)

    def test_terminating_objects_stay_deleted(self):
        definition = Object(f"{DEFINITIONS}/widgets.example.com")
        widget, pod = Object("example.com/widgets/shop/w"), Object("pods/shop/p")
        alive = Object("example.com/widgets/shop/x", data='"deletionTimestamp":"2026"')
        create(self.kv, self.shop, definition, widget, pod, alive)
        revision = [mark(self.kv, one) for one in (pod, definition, self.shop)][-1]
        remove(self.kv, widget, pod, alive, definition)
        result = self.undo_registry(revision)
        self.assertEqual(paths(result, "skip"), {definition.path, pod.path})
        self.assertIn("terminating", result["differences"][0]["reason"])
        self.assertEqual(set(pairs(self.kv)), {self.shop.key, widget.key, alive.key})
        self.assert_warned(result, "widgets.example.com is missing or terminating",
                           "/registry/namespaces/shop is missing or terminating")

    def test_the_state_of_the_api_server_is_left(self):
        revision = self.kv.put(b"/registry/ranges/servicenodeports", b"old").header.revision
        for key in b"/registry/ranges/servicenodeports", b"/registry/masterleases/10.0.0.1":
            self.kv.put(key, b"new")
        self.assertEqual(self.undo_registry(revision)["counts"]["skip"], 2)
        self.assertEqual(set(pairs(self.kv).values()), {(b"new", 0)})

    def test_an_owner_that_is_missing_or_has_another_uid_is_named(self):
        owners = [Object(path) for path in ("minions/stays", "deployments/other/gone",
                                            "example.com/odd/replaced")]
        revision = create(self.kv, self.shop, *owners,
                          *(Object(f"pods/shop/of-{one.name}", one) for one in owners))
        self.kv.delete(b"/registry/pods/", range_end=b"/registry/pods0")
        remove(self.kv, *owners[1:])
        create(self.kv, Object(owners[2].path))
        said = self.undo("--prefix", "/registry/pods/", "--revision", revision, "--dry-run")
        for one in owners:
            self.assertEqual(f"Warning: found no Owner {one.name} with uid {one.uid}" in said,
                             one.name != "stays", said)
        self.assertNotIn("namespaces/shop", said)

    def test_a_user_needs_no_permission_outside_the_prefix(self):
        revision = create(self.kv, pod := Object("pods/shop/p", Object("jobs/shop/j")))
        remove(self.kv, pod)
        self.kv.RoleAdd(api.message("AuthRoleAddRequest")(name="pods"))
        self.kv.RoleGrantPermission(api.message("AuthRoleGrantPermissionRequest")(
            name="pods", perm={"permType": 2, "key": b"/registry/pods/",
                               "range_end": b"/registry/pods0"}))
        self.kv.UserAdd(api.message("AuthUserAddRequest")(name="bob", password="secret"))
        self.kv.UserGrantRole(api.message("AuthUserGrantRoleRequest")(user="bob", role="pods"))
        logins.turn_on(self.kv)
        self.assertIn("put back 1 key", self.undo("--prefix", "/registry/pods/", "--revision",
                                                  revision, "--yes", "--user", "bob:secret"))

    def test_malformed_values_and_cycles_of_owners_come_back(self):
        first = Object("configmaps/shop/a")
        first.owner = Object("configmaps/shop/b", first)
        create(self.kv, first, first.owner)
        values = [first.value()[:size] for size in range(len(first.value()))]
        values += [b"{", b'{"metadata":7}', b'{"metadata":{"uid":[],"ownerReferences":[1,{}]}}',
                   b'{"metadata":{"ownerReferences":"x"},"spec":{"claimRef":[]}}',
                   b'{"a":' + b"[" * 100_000 + b"]" * 100_000 + b"}", b"k8s\0" + b"\xff" * 30]
        for number, value in enumerate(values):
            self.kv.put(b"/registry/persistentvolumes/%d" % number, value)
        for key in b"", b"health", b"a.b", b"a.b/c", b"services/", b"//", b"a/b/c/d/e":
            revision = self.kv.put(b"/registry/" + key, first.value()).header.revision
        then = pairs(self.kv)
        self.kv.delete(b"/", range_end=b"0")
        self.undo_registry(revision)
        self.assertEqual(pairs(self.kv), then)


class NamespaceTest(RegistryCase):
    def test_its_objects_come_back_in_order(self):
        for form in "protobuf", "json":
            definition = Object(f"{DEFINITIONS}/widgets.example.com")
            claim = Object("persistentvolumeclaims/shop/data", form=form)
            volume = Object("persistentvolumes/disk", claim=claim, form=form)
            service = Object("services/specs/shop/web", form=form)
            widget = Object("example.com/widgets/shop/w")
            deployment = Object("deployments/shop/web", widget, form=form)
            owned = Object("configmaps/shop/owned", deployment, form=form)
            owned_claim = Object("persistentvolumeclaims/shop/owned", owned, form=form)
            its_volume = Object("persistentvolumes/a", claim=owned_claim, form=form)
            order = [definition, self.shop, self.secret, claim, volume, service, widget,
                     deployment, owned, owned_claim, its_volume]
            create(self.kv, *order)
            then = pairs(self.kv)
            before = delete_namespace(self.kv, self.shop, *order[2:], definition)
            result = self.undo_shop()
            self.assertEqual((result["namespace"], result["revision"]), ("shop", before))
            self.assertEqual(pairs(self.kv), then)
            self.assert_written_in_order(*order)
            self.assert_warned(result, "stop kube-controller-manager", "no disk", "node ports")
            self.assertEqual(len(result["warnings"]), 3, result["warnings"])

    def test_nothing_outside_it_changes(self):
        others = [Object(path) for path in (
            "namespaces/shop2", "secrets/shop2/s", "secrets/other/shop", "clusterroles/shop",
            "example.com/gadgets/shop", "services/specs/other/shop", "example.com/shop/other/x",
            f"{DEFINITIONS}/gadgets.example.com", "health")]
        others += [Object("persistentvolumes/free"),
                   Object("persistentvolumes/b", claim=Object("persistentvolumeclaims/shop2/c"))]
        shared = [Object(f"{DEFINITIONS}/widgets.example.com"),
                  Object("persistentvolumes/a", claim=Object("persistentvolumeclaims/shop/c"))]
        widget = Object("example.com/widgets/shop/w")
        create(self.kv, self.shop, widget, *others, *shared)
        delete_namespace(self.kv, self.shop, widget, *others)
        create(self.kv, *(Object(one.path) for one in shared), Object("persistentvolumes/new"))
        now = pairs(self.kv)
        self.assertEqual(paths(self.undo_shop(), "skip"), {one.path for one in shared})
        self.assertEqual(pairs(self.kv),
                         now | {one.key: (one.value(), 0) for one in (self.shop, widget)})

    def test_what_it_leaves_out(self):
        job = Object("jobs/shop/j")
        wanted = [job, Object("pods/shop/bare"), Object("pods/shop/owned", job, controlled=False),
                  Object("services/endpoints/shop/by-hand"), Object("example.com/events/shop/e")]
        left = [Object("events/shop/e"), Object("leases/shop/l"), Object("pods/shop/a", job),
                Object("pods/shop/b", job, form="json"), Object("endpointslices/shop/s", job),
                Object("services/endpoints/shop/s", data="endpoints.kubernetes.io/managed-by"),
                self.secret]
        create(self.kv, self.shop, *wanted, *left)
        mark(self.kv, self.secret)
        delete_namespace(self.kv, self.shop, *wanted, *left)
        result = self.undo_shop()
        self.assertEqual(paths(result, "skip"), {one.path for one in left})
        self.assertEqual(set(pairs(self.kv)), {one.key for one in [self.shop, *wanted]})
        self.assert_warned(result, "a Job")

    def test_encrypted_objects_come_after_those_that_may_own_them(self):
        def encrypted(path):
            return Object(path, form="encrypted")
        widget = encrypted("example.com/widgets/shop/w")
        order = [self.shop, Object("statefulsets/shop/s"), widget, encrypted("deployments/shop/d"),
                 encrypted("replicasets/shop/r"), encrypted("pods/shop/p"),
                 encrypted("configmaps/shop/c"), Object("roles/shop/r", widget)]
        create(self.kv, *order)
        then = pairs(self.kv)
        delete_namespace(self.kv, *order)
        self.assert_warned(self.undo_shop(), "encryption key")
        self.assertEqual(pairs(self.kv), then)
        self.assert_written_in_order(*order)

    def test_an_encrypted_namespace_needs_a_moment(self):
        self.shop.form = "encrypted"
        create(self.kv, self.shop, self.secret)
        before = delete_namespace(self.kv, self.shop, self.secret)
        self.assertIn("Give a --revision or --time", self.refusal())
        self.assertEqual(self.undo_shop("--revision", before)["written"], 2)

    def test_refusals(self):
        self.assertIn("found no deletion of namespace shop", self.refusal())
        revision = create(self.kv, self.shop, self.secret)
        self.assertIn("found no deletion", self.refusal())
        mark(self.kv, self.shop)
        remove(self.kv, self.secret)
        for moment in [], ["--revision", revision]:
            self.assertIn("still terminating", self.refusal(*moment))
        gone = remove(self.kv, self.shop)
        self.assertIn("did not exist at revision", self.refusal("--revision", gone))
        self.write_elsewhere(3)
        self.kv.compact(gone)
        self.assertRegex(self.refusal(), "not in the history.*--from")
        self.assertIn("excludes", self.refusal("--prefix", "/registry/"))
        self.assertIn("--prefix is required", self.undo("--revision", 1, code=1))
        for name in "", "namespace/shop":
            self.assertIn("name of a namespace", self.undo("--namespace", name, code=1))


class SearchTest(RegistryCase):
    def test_the_last_deletion_is_found_and_a_moment_chooses_an_earlier_one(self):
        create(self.kv, self.shop, self.secret)
        first = delete_namespace(self.kv, self.shop, self.secret)
        self.write_elsewhere(20)
        create(self.kv, brief := Object(self.shop.path))
        second = delete_namespace(self.kv, brief)
        self.write_elsewhere(300)
        look = ["--namespace", "shop", "--dry-run", "-w", "json"]
        self.assertEqual(self.undo(*look)["revision"], second)
        self.kv.compact(first)
        self.assertEqual(self.undo(*look)["revision"], second)
        self.assertEqual(self.undo(*look, "--revision", first + 3)["revision"], first)

    def test_a_second_run_writes_the_rest(self):
        objects = [Object(f"secrets/shop/{number}") for number in range(4)]
        create(self.kv, self.shop, *objects)
        then = pairs(self.kv)
        before = delete_namespace(self.kv, self.shop, *objects)
        create(self.kv, self.shop, objects[0])  # as a run that was interrupted
        result = self.undo_shop()
        self.assertEqual((result["revision"], result["written"]), (before, 3))
        self.assertEqual(pairs(self.kv), then)
        self.assertIn("nothing to put back", self.undo("--namespace", "shop"))

    def test_objects_that_were_created_since_stay(self):
        made = [Object("serviceaccounts/shop/default"), Object("configmaps/shop/kube-root-ca.crt")]
        create(self.kv, self.shop, self.secret, *made, again := Object("secrets/shop/again"))
        delete_namespace(self.kv, self.shop, self.secret, again, *made)
        create(self.kv, Object(self.shop.path), Object(again.path), Object("secrets/shop/new"))
        keyboard, terminal = pty.openpty()
        self.addCleanup(os.close, keyboard)
        process = self.launch("undo", "--endpoints", self.server.endpoint, "--namespace", "shop",
                              stdin=terminal)
        os.close(terminal)
        self.assertIn("Cluster to change", process.stderr.readline())
        self.assertIn("This changes 3 keys", process.stderr.readline())
        create(self.kv, *(Object(one.path) for one in made))  # as running controllers do
        now = pairs(self.kv)
        os.write(keyboard, b"yes\n")
        said = "".join(process.communicate(timeout=member.PATIENCE_SECONDS))
        self.assertEqual(process.returncode, 0, said)
        self.assertIn("keep     /registry/secrets/shop/again", said)
        self.assertEqual(pairs(self.kv), now | {self.secret.key: (self.secret.value(), 0)})


class EtcdSearchTest(SearchTest):
    def start(self):
        made = member.StockEtcd("--max-txn-ops=50")
        self.addCleanup(made.stop)
        return made.start()


class ArchiveTest(RegistryCase):
    def start(self):
        return self.archiving()

    def assert_back_from_the_archive(self, revision, *flags):
        self.shipped(self.kv)
        result = self.undo_shop("--from", self.url, *flags)
        self.assertEqual((result["source"], result["revision"]), ("archive", revision))
        self.assertEqual(pairs(self.kv, self.secret.key),
                         {self.secret.key: (self.secret.value(), 0)})

    def compact(self):
        self.write_elsewhere(2)
        self.kv.compact(revision_of(self.kv))

    def test_a_compacted_deletion_is_found_in_the_log(self):
        create(self.kv, self.shop)
        delete_namespace(self.kv, self.shop)
        create(self.kv, self.shop, self.secret, longer := Object("namespaces/shop2"))
        before = delete_namespace(self.kv, self.shop, self.secret)
        self.shipped(self.kv)
        remove(self.kv, self.shop)  # a request that deletes nothing
        delete_namespace(self.kv, longer)
        self.compact()
        self.assert_back_from_the_archive(before)
        remove(self.kv, self.secret)  # as after a run that was interrupted
        self.compact()
        self.assert_back_from_the_archive(before)
        self.assertIn("found no deletion of namespace sho in the archive",
                      self.undo("--namespace", "sho", "--from", self.url, code=1))

    def test_a_deletion_of_a_range_is_found_in_the_log(self):
        everything = {"request_delete_range": {"key": b"\0", "range_end": b"\0"}}
        create(self.kv, self.shop)
        delete_namespace(self.kv, self.shop)
        for delete in (lambda: self.kv.delete(b"/registry/", range_end=b"/registry0"),
                       lambda: self.kv.txn([{"request_txn": {"success": [everything]}}])):
            before = create(self.kv, self.shop, self.secret)
            delete()
            self.compact()
            self.assert_back_from_the_archive(before)

    def test_compactions_during_the_deletion(self):
        for is_compacted_afterwards in False, True:
            before = create(self.kv, self.shop, self.secret)
            for _ in range(2):
                mark(self.kv, self.shop)
                self.compact()
            remove(self.kv, self.secret, self.shop)
            if is_compacted_afterwards:
                self.compact()
            self.assert_back_from_the_archive(before)

    def test_a_time_during_the_deletion(self):
        before = create(self.kv, self.shop, self.secret)
        mark(self.kv, self.shop)
        remove(self.kv, self.secret)
        self.shipped(self.kv)
        time = datetime.datetime.now(datetime.timezone.utc).isoformat()
        remove(self.kv, self.shop)
        self.assert_back_from_the_archive(before, "--time", time)

    def test_an_archive_that_may_lack_the_last_deletion_is_refused(self):
        create(self.kv, self.shop)
        delete_namespace(self.kv, self.shop)
        self.shipped(self.kv)
        os.rename(self.archive, moved := self.path("moved"))
        create(self.kv, self.shop, self.secret)
        delete_namespace(self.kv, self.shop, self.secret)
        self.compact()
        self.assertIn("cannot be restored", self.refusal("--from", f"file://{moved}"))


if __name__ == "__main__":
    unittest.main()
