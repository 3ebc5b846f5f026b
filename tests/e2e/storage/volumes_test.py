"""Starts, restores, migrations and repairs keep the layouts of docs/reference/data-directory.md."""

import glob
import os
import shutil
import subprocess

import backup_case
import directories
import own_network
from repair_case import TICKS, RepairCase, damage_log

PARTS = ("", "/member", "/member/wal", "/member/snap", "/member/snap/etcdd.db")
LAYOUTS = [("mount", [part]) for part in PARTS] + [("mount", PARTS), ("link", PARTS)]
SET_ASIDE = "this member was removed and added again; its old data is set aside"
# Without its capabilities root obeys the modes of directories.
UNPRIVILEGED = ["setpriv", "--bounding-set=-all", "--inh-caps=-all"]


def digest(root):
    return {path.removeprefix(root): value for path, value in directories.digest(root).items()}


class VolumesTest(backup_case.BackupTest, RepairCase):

    def setUp(self):
        super().setUp()
        self.made = 0
        self.disks = {}  # by the path at which each is provided

    def new_dir(self):
        self.made += 1
        path = self.path(str(self.made))
        os.mkdir(path)
        return path

    def mount(self, *arguments):
        subprocess.run(["mount", *arguments], check=True)
        self.addCleanup(subprocess.run, ["umount", "-lq", arguments[-1]], check=False)

    def lay_out(self, root, kind, parts):
        """Moves each part onto a new disk, or into the lower layer of an overlay."""
        for path in (root + part for part in parts):
            os.makedirs(path, exist_ok=True)
            disk = shutil.move(path, self.new_dir())
            os.mkdir(disk + "/lost+found", 0)
            if kind == "link":
                os.symlink(disk, path)
            else:
                os.mkdir(path)
            if kind == "layer":
                top = self.new_dir()
                self.mount("-t", "tmpfs", "none", top)  # an overlay cannot be an upper layer
                os.mkdir(top + "/upper")
                os.mkdir(top + "/work")
                options = f"lowerdir={disk},upperdir={top}/upper,workdir={top}/work,userxattr"
                self.mount("-t", "overlay", "-o", options, "none", path)
                continue
            if kind == "mount":
                self.mount("--bind", disk, path)
            self.disks[path] = disk

    def assert_serves(self, m):
        self.assertEqual(self.client(m).value(b"k"), b"v")
        for path, disk in self.disks.items():
            self.assertTrue(os.path.samefile(path, disk), path)
            self.assertIn("lost+found", os.listdir(disk))
            if path.endswith("etcdd.db"):
                self.assertEqual(glob.glob(path + "*"), [path])

    def assert_restarts(self, m):
        self.client(m.start()).put(b"later", b"x")
        m.kill()
        self.assert_serves(m.start())
        self.assertEqual(self.client(m).value(b"later"), b"x")
        m.kill()

    def source(self):
        """A stopped member and its backup."""
        m = self.member(*TICKS).start()
        self.client(m).put(b"k", b"v")
        backup = self.save(m, "backup")
        m.terminate()
        return m, backup

    def etcd_dir(self, backup):
        root = self.new_dir() + "/data"
        self.etcdctl("snapshot", "restore", backup, "--data-dir", root)
        return root

    def test_first_start_on_fresh_volumes_in_a_read_only_parent(self):
        for kind in ("mount", "link"):
            top = self.new_dir()
            self.lay_out(top, kind, ["/wal", *("/data" + part for part in PARTS)])
            os.chmod(top, 0o111)
            m = self.member(*TICKS, "--wal-dir", top + "/wal", data_dir=top + "/data",
                            prefix=UNPRIVILEGED)
            self.client(m.start()).put(b"k", b"v")
            m.kill()
            self.assert_serves(m.start())

    def test_no_archive_begins_beneath_a_share_that_is_not_mounted(self):
        etc, point = self.new_dir(), self.new_dir()
        with open(etc + "/fstab", "w", encoding="ascii") as fstab:
            fstab.write(f"server:/share {point} nfs nofail\n")
        prefix = ["unshare", "--mount", "sh", "-c", f'mount --bind {etc} /etc && exec "$@"', "-"]
        m = self.member("--backup-url", f"file://{point}/etcd", prefix=prefix).start()
        self.until("the reason", lambda: "is in /etc/fstab but is not mounted" in m.log_text())
        self.client(m).put(b"k", b"v")
        m.terminate()
        self.assertEqual(os.listdir(point), [])
        self.mount("--bind", point, point)
        m.start()
        self.until("a base", lambda: glob.glob(f"{point}/etcd/*/*/base/*"))

    def test_no_empty_start_while_a_disk_of_fstab_is_not_mounted(self):
        for flag, below in ("--data-dir", ""), ("--data-dir", "/./deeper/"), ("--wal-dir", "/wal"):
            with self.subTest(flag=flag, below=below):
                etc, top = self.new_dir(), self.new_dir()
                point = top + "/my disk"
                os.mkdir(point)
                os.symlink(point, top + "/link")
                with open(etc + "/fstab", "w", encoding="ascii") as fstab:
                    fstab.write(f"# disks\n/dev/a {top}/my ext4 nofail\n"
                                f"/dev/b\t{top}/my\\040disk/ ext4 nofail 0 2\n")
                m = self.member(flag, top + "/link" + below, prefix=[
                    "unshare", "--mount", "sh", "-c", f'mount --bind {etc} /etc && exec "$@"', "-"])
                self.assert_stops(m, f"{point}/ is in /etc/fstab but is not mounted")
                os.remove(etc + "/fstab")
                os.makedirs(etc + "/systemd/system")
                with open(etc + "/systemd/system/my.mount", "w", encoding="ascii") as unit:
                    unit.write(f"[Mount]\n#Where={top}\nWhere = {point}\r\n")
                self.assert_stops(m, f"{point}/ is in /etc/systemd/system/my.mount but is not")
                self.assertEqual(os.listdir(point), [])
                self.mount("--bind", point, point)
                m.start().terminate()
                subprocess.run(["umount", point], check=True)
                self.assert_stops(m, "is not mounted")  # its files have no write
                with open(etc + "/fstab", "w", encoding="ascii") as fstab:
                    fstab.write(f"/dev/absent {top} ext4 nofail\n")
                self.mount("--bind", point, point)
                self.client(m.start()).put(b"k", b"v")
                m.terminate()
                subprocess.run(["umount", point], check=True)  # the files stay
                self.assertEqual(self.client(m.start()).value(b"k"), b"v")
                m.terminate()

    def test_restore_import_and_salvage(self):
        old, backup = self.source()
        for command, layouts in (
                (["snapshot", "restore", backup, "--data-dir"], LAYOUTS),
                (["import", "--data-dir", self.etcd_dir(backup), "--to"], LAYOUTS[-2:]),
                (["salvage", old.data_dir, "--to"], LAYOUTS[-2:])):
            for layout in layouts:
                with self.subTest(command=command[0], layout=layout):
                    m = self.member(*TICKS)
                    self.lay_out(m.data_dir, *layout)
                    self.utl(*command, m.data_dir)
                    self.assertIn("not empty", self.utl(*command, m.data_dir, code=1))
                    self.assert_serves(m.start())
                    m.kill()

    def test_a_restore_sets_old_data_aside(self):
        _, backup = self.source()
        for layout in (*LAYOUTS, ("layer", [""]), "migrated"):
            with self.subTest(layout):
                m = self.member(*TICKS, data_dir=self.etcd_dir(backup) if layout == "migrated"
                                else None).start()
                self.client(m).put(b"k", b"old")
                m.kill()
                before = digest(m.backend_dir())
                self.lay_out(m.data_dir, *(LAYOUTS[2] if layout == "migrated" else layout))
                self.utl("snapshot", "restore", backup, "--data-dir", m.data_dir,
                         "--set-aside-old-data")
                self.assert_restarts(m)
                [aside] = glob.glob(m.data_dir + "/**/member.replaced.1", recursive=True)
                self.assertEqual(digest(aside + "/snap/etcdd.db"), before)
                copy = self.new_dir()
                os.symlink(aside, copy + "/member")
                self.assertIn("whole", self.utl("check", copy))

    def test_a_stale_mark_lets_no_restore_erase_a_member(self):
        m, backup = self.source()
        mark = m.data_dir + "/member/snap/member.unfinished"
        open(mark, "w").close()
        self.assert_stops(m, "delete " + mark)
        self.assertIn("not empty",
                      self.utl("snapshot", "restore", backup, "--data-dir", m.data_dir, code=1))

    def test_in_place_migration(self):
        _, backup = self.source()
        for layout in (*LAYOUTS, ("layer", [""])):
            with self.subTest(layout):
                m = self.member(*TICKS, data_dir=self.etcd_dir(backup))
                before = digest(m.data_dir + "/member/snap")
                self.lay_out(m.data_dir, *layout)
                self.assert_restarts(m)
                [kept] = glob.glob(m.data_dir + "/**/member.etcd", recursive=True)
                self.assertEqual(digest(kept + "/snap"), before)

    def test_links_that_are_refused(self):
        _, backup = self.source()
        m = self.member(data_dir=self.etcd_dir(backup))
        db = m.data_dir + "/member/snap/db"
        os.symlink(shutil.move(db, self.new_dir()), db)
        self.assert_stops(m, "db is a symbolic link")
        m = self.member(data_dir=self.new_dir())
        os.symlink(self.path("absent"), m.data_dir + "/member")
        self.assert_stops(m, "target is missing")
        self.assertIn("target is missing",
                      self.utl("snapshot", "restore", backup, "--data-dir", m.data_dir, code=1))

    def test_a_volume_hides_what_an_earlier_release_wrote(self):
        _, backup = self.source()
        for name, power_failed in (("wal", False), ("wal", True), ("snap", False)):
            m = self.member(*TICKS, data_dir=self.etcd_dir(backup))
            self.client(m.start()).put(b"later", b"x")
            self.until("the owner", lambda m=m: glob.glob(m.data_dir + "/member/snap/*.owner"))
            m.kill()
            if power_failed:
                os.truncate(m.wal_end_file(), 0)
            shutil.move(m.data_dir + "/member/member.etcd", m.data_dir)  # as that release did
            path, kept = f"{m.data_dir}/member/{name}", f"{m.data_dir}/member.etcd/{name}"
            self.mount("--bind", shutil.move(kept, self.new_dir()), path)
            os.mkdir(kept)
            self.assert_stops(m, f"Unmount {path}")
            self.assertIn(f"Unmount {path}",
                          self.utl("salvage", m.data_dir, "--to", self.path("saved"), code=1))
            subprocess.run(["umount", path], check=True)
            self.assertEqual(self.client(m.start()).value(b"later"), b"x")

    def test_snapshot_repairs_and_a_new_membership(self):
        few = ("--snapshot-count", "5", "--snapshot-catchup-entries", "1")
        members = self.serving(3, *few).members
        for m, kind in zip(members, ("mount", "link", "layer")):
            other = members[members.index(m) - 1]

            def stop(m=m, kind=kind):
                member_id = self.id_of(m)
                m.terminate()
                if kind == "layer":
                    m.data_dir = shutil.copytree(m.data_dir, self.new_dir() + "/data")
                    os.remove(m.data_dir + "/member/snap/etcdd.owner")  # it was moved
                    shutil.rmtree(m.data_dir + "/lost+found", ignore_errors=True)
                    self.lay_out(m.data_dir, kind, [""])
                return member_id

            stop()
            if kind != "layer":
                [backend] = glob.glob(m.backend_dir() + "*")
                self.lay_out(m.data_dir, kind, [*PARTS[:-1], backend.removeprefix(m.data_dir)])
            for _ in range(30):
                self.put_somewhere([other], b"k", b"v")
            self.assert_serves(m.start())

            stop()
            [current] = glob.glob(m.backend_dir() + "*/**/CURRENT", recursive=True)
            os.remove(current)
            self.assert_serves(m.start())
            m.wait_for_log("loaded database snapshot")

            member_id = stop()
            damage_log(m)
            os.mkdir(m.wal_dir() + "/own")
            self.assert_repaired(m.launch(), member_id)

            for _ in range(2):
                self.remove(other, stop())
                wal = set(os.listdir(m.wal_dir())) - {"lost+found", "own"}
                new_id = self.add(other, m.peer_url)
                self.assert_serves(m.start())
                self.assertEqual(self.id_of(m), new_id)
                aside = m.wait_for_log(SET_ASIDE)["path"]
                self.assertEqual(glob.glob(m.data_dir + "/**/member.*", recursive=True), [aside])
                self.assertEqual(set(os.listdir(aside + "/wal")), wal)
                self.assertIn("own", os.listdir(m.wal_dir()))
                copy = self.new_dir()
                os.symlink(aside, copy + "/member")
                self.assertIn("whole", self.utl("check", copy))


if __name__ == "__main__":
    own_network.main()
