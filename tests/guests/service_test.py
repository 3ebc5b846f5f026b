"""The shipped unit under a real systemd: boot, memory limit, settings, data disk and share."""

import os
import time

import api
import guest_case

MIB = 1 << 20


class ServiceTest(guest_case.GuestTest):
    def metric(self, name):
        line = self.desk.do(f"curl -s --noproxy '*' 10.0.0.1:2379/metrics | grep '^{name} '")
        return float(line.split()[1])

    def test_a_boot_without_a_quorum(self):
        m = self.installed("ETCD_INITIAL_ADVERTISE_PEER_URLS=http://m1:2380\n"
                           "ETCD_INITIAL_CLUSTER=m1=http://m1:2380,m2=http://m2:2380\n")
        m.reboot()
        m.insist("journalctl -b -u etcdd | grep -q 'serving peer traffic'")
        m.insist("systemctl is-active multi-user.target", seconds=120)
        self.follow("docs/install.md", "When the start waits", m)
        self.assertEqual(m.run("timeout 20 systemctl restart etcdd")[0], 124)

    def test_the_memory_limit_goes_down_and_up(self):
        m = self.installed()
        m.do("systemctl set-property etcdd MemoryMax=1G && systemctl start etcdd")
        with api.Client(f"{m.ip}:2379") as client:
            while self.metric("etcdd_memory_process_bytes") < 400 * MIB:
                for _ in range(200):
                    client.put(os.urandom(8), bytes(100_000))
        process = m.do("pgrep -x etcdd")
        with self.desk.writing() as writer:
            self.follow("docs/memory.md", "Change the limit of a running member", m)
            time.sleep(5)
        # The kernel counts each time that it has stalled or killed the member.
        events = m.do("cat /sys/fs/cgroup/system.slice/etcdd.service/memory.events").splitlines()
        self.assertLessEqual({"high 0", "oom 0"}, set(events))
        writer.check_no_failure()
        writer.check(self.desk)
        self.assertEqual(self.metric("etcdd_memory_limit_bytes"), 256 * MIB)
        m.do("systemctl set-property etcdd MemoryMax=1G")
        m.insist(f"journalctl -u etcdd | grep 'may use' | tail -n 1 | grep :{1024 * MIB},")
        self.assertEqual(m.do("pgrep -x etcdd"), process)

    def test_memory_does_not_depend_on_the_setting_for_huge_pages(self):
        m, taken = self.installed(), {}
        for setting in "never", "always":
            m.do(f"echo {setting} >/sys/kernel/mm/transparent_hugepage/enabled")
            m.do("systemctl restart etcdd")
            self.desk.do("etcdctl put greeting hello")
            lines = m.do("grep ^Anon /proc/$(pgrep -x etcdd)/smaps_rollup").splitlines()
            taken[setting] = {line.split()[0]: int(line.split()[1]) << 10 for line in lines}
        self.assertEqual(taken["always"]["AnonHugePages:"], 0, taken)
        self.assertLess(taken["always"]["Anonymous:"], taken["never"]["Anonymous:"] + 4 * MIB)

    def test_settings_that_systemd_skips_stop_the_start(self):
        m, path = self.installed(), "/etc/default/etcdd"
        m.do(rf"printf '# caf\xe9=1\nA=caf\xc3\xa9\n' >>{path} && cp {path} good")
        for damage in "truncate -s +40", r"printf 'A=caf\xe9' >>", "iconv -f L1 -t UTF-16 good >":
            m.do(f"cp good {path} && {damage} {path}")
            self.assertNotIn("ETCD_", m.do(f"systemd-run --pipe -p EnvironmentFile=-{path} env"))
            m.do("! systemctl restart etcdd && systemctl stop etcdd")
        m.insist(f"journalctl -u etcdd | grep '{path} has zero bytes'")
        self.assertEqual(m.do("ls -A /var/lib/etcdd"), "")
        m.do(f"cp good {path} && systemctl start etcdd")
        self.desk.do("etcdctl put greeting hello")
        m.do(f"rm {path} && systemctl restart etcdd")

    def test_the_data_disk_is_not_mounted(self):
        m = self.installed("ETCD_DATA_DIR=/data\n")
        self.allow_as_1_1_0_needed(m, "/data")
        m.do("mkfs.ext4 -q /dev/vdb && echo /dev/vdb /data ext4 nofail >>/etc/fstab")
        m.do("mkdir /data && mount /data && chown etcdd: /data && systemctl start etcdd")
        self.desk.do("etcdctl put greeting hello")
        m.do("systemctl stop etcdd && umount /data && chown etcdd: /data")
        m.do("! systemctl start etcdd")
        m.insist("journalctl -u etcdd | grep '/data/ is in /etc/fstab but is not mounted'")
        self.assertEqual(m.do("ls -A /data"), "")
        m.do("mount /data")
        self.assert_greets(self.desk)

    def allow_as_1_1_0_needed(self, m, path):
        """Upgraded machines still have this drop-in."""
        m.write("/etc/systemd/system/etcdd.service.d/override.conf",
                f"[Service]\nReadWritePaths={path}\n")
        m.do("systemctl daemon-reload")

    def assert_backs_up(self, m):
        revision = self.desk.do("etcdctl put k v -w fields | awk '/Revision/ {print $3}'")
        m.insist("etcddutl backup list --env-file /etc/default/etcdd"
                 f" | grep 'from revision [12] .* to revision {revision} '")

    def test_the_share_comes_and_goes(self):
        m, nas = self.installed(), self.nas()
        self.mount_share(m)
        self.allow_as_1_1_0_needed(m, "/mnt/backups/etcd")
        m.do("install -d -m 700 -o etcdd -g etcdd /mnt/backups/etcd")
        m.do("echo ETCD_BACKUP_URL=file:///mnt/backups/etcd >>/etc/default/etcdd")
        m.do("systemctl restart etcdd")
        self.assert_backs_up(m)
        m.do("nsenter --mount --target $(pgrep -x etcdd) sh -c '! touch /etc/x && ! touch /usr/x'")

        # The machine boots while the server is down.
        m.do("sync --file-system /etc")
        m.cut_power()
        nas.do("systemctl stop nfs-server")
        m.power_on()
        m.do("systemctl start etcdd && ! mountpoint /mnt/backups")
        self.desk.do("etcdctl put greeting hello")
        nas.do("systemctl start nfs-server")
        m.do("mount /mnt/backups")
        self.assert_backs_up(m)

        # The member restarts while the mounted share does not answer.
        nas.do("systemctl stop nfs-server")
        self.desk.do("etcdctl put k unsent")
        time.sleep(65)  # NFS caches a directory's attributes for a minute
        m.do("systemctl restart etcdd")
        self.assert_greets(self.desk)
        nas.do("systemctl start nfs-server")
        self.assert_backs_up(m)

        # The share moves while the member runs.
        process = m.do("pgrep -x etcdd")
        m.insist("umount /mnt/backups")
        nas.do("cp -a /srv/a/. /srv/b")
        m.do("mount -t nfs4 nas:/srv/b /mnt/backups")
        self.assert_backs_up(m)
        self.assertEqual(m.do("pgrep -x etcdd"), process)


if __name__ == "__main__":
    guest_case.main()
