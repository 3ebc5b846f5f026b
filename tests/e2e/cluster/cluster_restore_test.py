#!/usr/bin/env python3
"""`etcddutl cluster restore` on real members: the ways forward and back, and the lock."""

import json
import os
import re
import signal
import unittest

import polling
from archived import await_archived, listed_on
from manual import cluster_case, machine

APPLY = cluster_case.APPLY
RESTORE = "etcddutl cluster restore --yes"
ABORT = RESTORE + " --abort"
SAVE = "ETCDCTL_ENDPOINTS=10.0.0.1:2379 etcdctl snapshot save s.db && etcdctl put greeting later"
# Fails the call of a program whose arguments match the pattern in /run/fails.
FAILS = '[ ! -s /run/fails ] || case "$*" in $(cat /run/fails)) exit 1 ;; esac'
# Keeps `systemctl VERB` waiting while /run/hold-VERB exists.
HOLDS = "while [ -e /run/hold-$1 ]; do touch /run/held; sleep 0.1; done"


class ClusterRestoreTest(cluster_case.ClusterCase):
    def start_until_held(self, command, m, verb):
        """Returns the command's process ID and output, once it waits for systemctl on `m`."""
        m.do(f"rm -f /run/held && touch /run/hold-{verb}")
        log = self.desk.start(f"sh -c 'echo $$ >pid; exec {command}'")
        polling.until(verb, lambda: m.path("/run/held").exists() or "ended" in log.read_text())
        self.assertNotIn("ended with", log.read_text())
        return int(self.desk.path("pid").read_text()), log

    def assert_all_have(self, value):
        for m in self.members:
            self.assert_value(self.desk, "greeting", value, f"https://{m.ip}:2379")
            self.assertEqual(m.do("find /etc /var/lib -name .restore -o -name member.restore"), "")

    def test_the_latest_state_after_interruptions(self):
        self.mount_share()
        desk, m1, m2, _ = self.create(options="--backup-url file:///mnt/backups/etcd")
        archive = listed_on(m1, "--env-file /etc/default/etcdd")
        await_archived(archive, 2, exactly=True)
        before = self.processes()
        self.assertIn("nothing was changed", desk.do(RESTORE + " --dry-run"))
        self.assertEqual(self.processes(), before)
        self.assert_all_have("hello")

        # The restore is abandoned when two machines have switched. Then m2 and m1 run again.
        self.wrap_program(m2, "mv", FAILS)
        m2.write("/run/fails", "*phase.marking")
        self.fails(RESTORE, "The restore has not ended", "--abort")
        self.fails(APPLY, "a restore has not ended")
        self.wrap_program(m1, "mv", FAILS)
        m1.write("/run/fails", "*phase.marking")
        self.fails(RESTORE, "Finish the interrupted restore of revision 2")
        m2.do("rm /run/fails && systemctl start --no-block etcdd")
        m1.do("rm /run/fails")
        self.wrap_program(m1, "systemctl", FAILS)
        m1.write("/run/fails", "enable*")
        self.fails(ABORT, "Put the old data back on m1, m3")
        m1.do("rm /run/fails")
        desk.insist("ETCDCTL_ENDPOINTS=10.0.0.2:2379 etcdctl put greeting later")
        await_archived(archive, 3, exactly=True)

        # The next one chooses anew. Two members serve its state before the third starts.
        m1.write("/run/fails", "enable*")
        output = self.fails(RESTORE, "Give up the unfinished restore of revision 2")
        desk.insist("ETCDCTL_ENDPOINTS=10.0.0.2:2379 etcdctl put kept yes")
        m1.do("rm /run/fails")
        self.fails(ABORT, "has served")
        state = re.search(r"Restore (revision \d+ of \S+ bumped to \d+)", output)[1]
        self.assertIn("The cluster serves " + state, desk.do(RESTORE))
        self.assert_all_have("later")
        self.assert_value(desk, "kept", "yes")
        self.fails(ABORT, "the last restore has ended")

    def test_each_phase_of_the_switch_with_several_volumes(self):
        self.desk, m1 = self.machine("desk"), self.machine("m1")
        self.members = [m1]
        for volume in "/var/lib/etcdd/member/snap", "/var/lib/wal":
            m1.do(f"mkdir -p {volume} && mount -n -t tmpfs disk {volume}")
        m1.do("touch /var/lib/wal/notes && chown -R etcdd: /var/lib/etcdd /var/lib/wal")
        self.desk.do("etcddutl init m1=10.0.0.1 --set ETCD_WAL_DIR=/var/lib/wal && touch etcdd.deb")
        self.desk.do(f"{APPLY} --package etcdd.deb && . cluster/admin/*.env")
        self.desk.do("etcdctl put greeting hello && " + SAVE)
        self.wrap_program(m1, "mv", FAILS)
        for step in "*phase.emptying", "*replaced.1/snap/etcdd.db *", "*phase.switched":
            m1.write("/run/fails", step)
            self.fails(RESTORE + " s.db", "The restore has not ended")
            m1.do("rm /run/fails")
            self.desk.do(ABORT)
            self.assert_all_have("later")
        self.wrap_program(m1, "cp", 'case $* in *.wal" "*) [ ! -e /run/cuts ] || '
                                    '{ (ulimit -f 1 && /bin/cp "$@"); exit 1; } ;; esac')
        m1.do("touch /run/cuts")  # as on a full disk
        self.fails(RESTORE + " s.db", "The restore has not ended")
        m1.do("rm /run/cuts")
        self.desk.do(ABORT)
        self.assert_all_have("later")
        m1.write("/run/fails", "*member/snap/etcdd.db -- *")
        self.fails(RESTORE + " s.db", "The restore has not ended")
        m1.do("rm /run/fails")
        self.assertIn("Finish the interrupted restore", self.desk.do(RESTORE + " s.db"))
        self.assert_all_have("hello")
        m1.do("ls /var/lib/wal/notes")
        m1.do("etcddutl check /var/lib/etcdd/member/snap/member.replaced.1")

    def test_abort_keeps_what_was_restored_by_hand_during_the_switch(self):
        desk, m1 = self.create(1)
        desk.do(SAVE)
        self.wrap_program(m1, "mv", FAILS)
        m1.write("/run/fails", "*phase.unmarking")
        self.fails(RESTORE + " s.db", "The restore has not ended")
        m1.do("rm /run/fails")
        m1.do(f"etcddutl restore --env-file /etc/default/etcdd --yes {desk.path('s.db')}")
        m1.do("systemctl enable etcdd && systemctl start etcdd")
        desk.insist("etcdctl put greeting kept")
        before = self.processes()
        self.fails(ABORT, "the data of m1 has changed", "delete /etc/etcdd/.restore")
        m1.do("rm /etc/etcdd/.restore")
        self.assertIn("No restore is under way", desk.do(ABORT))
        self.assertEqual(self.processes(), before)
        self.assert_all_have("kept")

    def test_causes_that_it_finds_while_the_cluster_runs(self):
        self.desk, m1 = self.machine("desk"), self.machine("m1")
        self.members = [m1]
        m1.do("mkdir /var/lib/etcdd && mount -n -t tmpfs -o size=1g,uid=379 disk /var/lib/etcdd")
        self.desk.do(f"etcddutl init m1=10.0.0.1 && touch etcdd.deb && {APPLY} --package etcdd.deb")
        self.desk.do(". cluster/admin/*.env && etcdctl put greeting hello && " + SAVE)
        before = self.processes()
        m1.do("mv /etc/etcdd/server.key .")
        self.fails(RESTORE + " s.db", "cannot use /etc/etcdd/server.key")
        m1.do("install -m 644 /dev/null /etc/etcdd/server.key")
        self.fails(RESTORE + " s.db", "cannot use /etc/etcdd/server.key")
        m1.do("mv server.key /etc/etcdd")
        # The copy grows beyond the free space.
        m1.do("umount -n /usr/local/bin/etcddutl")
        m1.install("/run/utl", self.programs()["etcddutl"])
        m1.write("/usr/local/bin/etcddutl", """#!/bin/sh
            case "$*" in *--yes*) [ ! -e /run/grows ] || {
              fallocate -l $(($(stat -f -c '%a * %S' /var/lib/etcdd) - 50000000)) \\
                /var/lib/etcdd/member.restore/large && exec sleep 600; } ;; esac
            case "$*" in *--yes*) [ ! -e /run/hangs ] || { rm /run/hangs; exec sleep 600; } ;; esac
            exec /run/utl "$@"
            """, 0o755)
        m1.do("touch /run/grows")
        self.fails(RESTORE + " s.db", "not enough disk space", "Or stop m1 first", "may not help")
        m1.do("rm /run/grows && test ! -e /var/lib/etcdd/member.restore")
        # A long build ends with the lock, when its workstation falls silent.
        m1.do("touch /run/hangs")
        self.desk.start(f"sh -c 'echo $$ >pid; exec {RESTORE} s.db --timeout 40s'")
        polling.until("the build", lambda: not m1.path("/run/hangs").exists())
        silent = int(self.desk.path("pid").read_text())
        os.kill(silent, signal.SIGSTOP)
        self.assertIn("No restore is under way", self.desk.do(ABORT))
        os.kill(silent, signal.SIGKILL)
        self.assert_all_have("later")
        self.assertEqual(self.processes(), before)
        m1.do("systemctl stop etcdd && rm -r /var/lib/etcdd/member")
        self.assertIn("give a higher --raise-to", self.desk.do(RESTORE + " s.db"))
        self.assert_all_have("hello")

    def test_an_edit_by_hand_counts_until_the_member_has_started_with_it(self):
        desk, m1 = self.create(1)
        desk.do(SAVE)
        for edit in "/MIN_RETENTION/d", "$a ETCD_LOG_LEVEL=info":
            m1.do(f"sed -i '{edit}' /etc/default/etcdd")
            self.fails(RESTORE + " s.db", "may not start again")
            m1.do("systemctl restart etcdd")
            desk.do(RESTORE + " s.db")
            self.assert_all_have("hello")

    def test_blank_machines(self):
        desk, *_ = self.create()
        desk.do(SAVE)
        _, m2, m3 = self.members = [self.replace(m) for m in self.members]
        self.fails(RESTORE + " s.db", "Give --package")
        restore = RESTORE + " s.db --package etcdd.deb"
        self.wrap_program(m2, "mv", FAILS)
        m2.write("/run/fails", "*phase.filling")
        self.fails(restore, "The restore has not ended")
        m2.do("rm /run/fails")
        self.assertEqual(self.processes(), [[], [], []])
        self.members[2] = self.replace(m3)
        self.assertIn("Finish the interrupted restore", desk.do(restore))
        self.assert_all_have("hello")
        desk.insist("etcddutl cluster status")

    def test_a_machine_without_data_gets_the_corrected_directory(self):
        desk, m1 = self.create(1)
        desk.do(SAVE)
        m1, = self.members = [self.replace(m1)]
        self.fails(RESTORE + " /etc/passwd --package etcdd.deb")
        desk.do("echo ETCD_DATA_DIR=/var/lib/etcdd/corrected >>cluster/m1/etcdd.env")
        desk.do(RESTORE + " s.db")
        self.assert_all_have("hello")
        m1.do("test -d /var/lib/etcdd/corrected/member")

        desk.do("echo ETCD_BACKUP_URL=file:///mnt/other >>cluster/m1/etcdd.env")
        self.assertIn("m1 has another ETCD_BACKUP_URL", desk.do(RESTORE + " s.db --dry-run"))

    def interrupt(self, members, step):
        for m in members:
            self.wrap_program(m, "mv", FAILS)
            m.write("/run/fails", step)
        self.fails(RESTORE + " s.db", "The restore has not ended")
        for m in members:
            m.do("rm /run/fails")

    def test_a_repeated_command_keeps_the_writes_to_the_restored_cluster(self):
        desk, m1, m2, m3 = self.create()
        desk.do(SAVE)
        restore = RESTORE + " s.db --package etcdd.deb"
        # The operator starts all by hand, although m3 has not switched.
        self.interrupt([m3], "*phase.marking")
        for m in self.members:
            m.do("systemctl enable etcdd && systemctl start --no-block etcdd")
        desk.insist("ETCDCTL_ENDPOINTS=10.0.0.1:2379 etcdctl put greeting first")
        self.fails(restore, "had taken effect")
        self.assert_all_have("first")

        # m3 does not start, and gets a new machine.
        self.wrap_program(m3, "systemctl", FAILS)
        m3.write("/run/fails", "enable*")
        self.fails(restore, "repeat the same command")
        desk.insist("ETCDCTL_ENDPOINTS=10.0.0.1:2379 etcdctl put greeting second")
        self.members[2] = self.replace(m3)
        self.fails(restore, "has ended", "etcddutl cluster apply")
        desk.do(APPLY + " --package etcdd.deb")
        self.assert_all_have("second")

        # This time `apply` comes before the repeated command.
        self.wrap_program(m1, "systemctl", FAILS)
        m1.write("/run/fails", "enable*")
        self.fails(restore, "repeat the same command")
        m1.do("rm /run/fails")
        self.assertIn("Do not repeat that `etcddutl cluster restore`", desk.do(APPLY))

    def test_old_data_that_was_moved_by_hand(self):
        desk, m1 = self.create(1)
        desk.do(SAVE)
        self.interrupt([m1], "*phase.switched")
        m1.do("cd /var/lib/etcdd && mv member.replaced.1 old")
        self.fails(ABORT, "the old data is gone")
        m1.do("cd /var/lib/etcdd && rm -r member && mv old member")
        m1.do("systemctl enable etcdd && systemctl start etcdd")
        self.fails(ABORT, "the data of m1 has changed")
        self.fails(RESTORE + " s.db", "has ended")
        desk.do(APPLY)
        self.assert_all_have("later")

    def test_an_older_copy_of_the_directory_installs_no_machine(self):
        desk, _, m2 = self.create(2)
        desk.do(f"cp -a cluster old && etcddutl init rotate trust && {APPLY} && {SAVE}")
        self.members[1] = self.replace(m2)
        restore = RESTORE + " s.db --package etcdd.deb --dir old"
        self.fails(restore, "ca.crt of m1, so it may be an older copy")
        self.assertRegex(desk.do(restore + " --overwrite --dry-run"), "(?s)Install m2.*not tried")

    def test_a_relative_time_needs_clocks_that_agree(self):
        self.mount_share()
        desk, m1, *_ = self.create(3, "--backup-url file:///mnt/backups/etcd")
        await_archived(listed_on(m1, "--env-file /etc/default/etcdd"), 2, exactly=True)
        desk.do(RESTORE + " --time -1ms --dry-run")
        self.wrap_program(m1, "date", 'set -- -d "+5 minutes" "$@"')
        self.fails(RESTORE + " --time -1s", "the machines' clocks differ by")

    def test_the_build_sees_the_machine_as_the_member_does(self):
        self.mount_share()
        desk, m1 = self.create(1, "--backup-url file:///mnt/backups/etcd")
        await_archived(listed_on(m1, "--env-file /etc/default/etcdd"), 2, exactly=True)
        self.assertRegex(self.fails(RESTORE + " --time -1h"), r"give --time \d{4}-")
        # An outdated entry is no obstacle.
        m1.write("/etc/fstab", "/dev/vdb1 /var/lib/etcdd ext4 nofail 0 2\n")
        m1.do("systemctl stop etcdd && mkdir /var/lib/etcdd/member.new")
        self.wrap_ssh("export https_proxy=http://127.0.0.1:1")
        self.wrap_program(m1, "nice", '[ -z "$https_proxy" ] || exit 1')
        desk.do(RESTORE)
        m1.do("cd /var/lib/etcdd && test ! -e member.new && test ! -e member/snap/etcdd.revisions")
        m1.do("systemctl stop etcdd && rm -r /var/lib/etcdd/member*")
        self.fails(RESTORE, "is not mounted")
        m1.write("/etc/fstab", "# none\n")
        m1.write("/etc/systemd/system/var-lib-etcdd.mount", "[Mount]\nWhere=/var/lib/etcdd\n")
        self.fails(RESTORE, "is not mounted")
        for command in "restore --dry-run", "backup restore", "snapshot restore s.db":
            self.assertIn("is not mounted",
                          m1.run(f"etcddutl {command} --env-file /etc/default/etcdd")[1])

    def test_a_failed_last_step_does_not_advise_a_second_restore(self):
        desk, m1 = self.create(1)
        desk.do(SAVE)
        self.wrap_program(m1, "rm", 'case $* in */.restore) /bin/rm "$@"; exit 1 ;; esac')
        self.assertNotIn("repeat the same", self.fails(RESTORE + " s.db", "has taken effect"))

    def test_a_new_machine_gets_the_disk_of_an_interrupted_restore(self):
        desk, m1, m2 = self.create(2)
        desk.do("etcddutl init client app && cp -r cluster old && etcddutl init revoke app")
        desk.do(f"{APPLY} && {SAVE}")
        self.interrupt([m1], "*phase.switched")
        disk = m2.path("/var/lib/etcdd")
        m2 = self.members[1] = self.replace(m2)
        m2.do(f"cp -a {disk} /var/lib/etcdd")
        restore = RESTORE + " s.db --package etcdd.deb"
        self.fails(restore + " --dir old", "the folder of m1 lacks revocations")
        desk.do(f"for m in m1 m2; do cp {m1.path('/etc/etcdd/clients.crl')} old/$m; done")
        desk.do(restore + " --dir old")
        self.assert_all_have("hello")

    def test_abort_starts_no_member_that_a_failover_has_removed(self):
        desk, m1, *_ = self.create()
        desk.do(SAVE)
        self.interrupt(self.members, "*phase.marking")
        m1.do("etcddutl failover --yes --env-file /etc/default/etcdd")
        self.wrap_ssh('[ "$1" != root@10.0.0.1 ] || exit 255')
        self.fails(ABORT, "add --ignore-unreachable")
        m1.do("systemctl start etcdd")
        self.assertNotIn("Start", self.fails(ABORT + " --dry-run", "cannot reach m1"))
        self.wrap_ssh("")
        self.assertIn("Start m1 with the old data", desk.do(ABORT))
        self.assertEqual(self.processes()[1:], [[], []])

    def test_abort_goes_on_without_a_lost_machine(self):
        desk, *members = self.create()
        desk.do(SAVE)
        self.interrupt(members, "*phase.marking")
        self.wrap_ssh('[ "$1" != root@10.0.0.1 ] || exit 255')
        self.fails(ABORT + " --ignore-unreachable", "cannot reach m1")
        self.assert_value(desk, "greeting", "later", "https://10.0.0.2:2379")

    def test_a_repeated_command_does_not_claim_users_that_have_changed(self):
        desk, m1 = self.create(1)
        desk.do("etcdctl role add app && " + SAVE)
        self.wrap_program(m1, "rm", FAILS)
        m1.write("/run/fails", "*/.restore")
        self.fails(RESTORE + " s.db")
        m1.do("/run/real/rm /run/fails")
        desk.do("etcdctl role delete app")
        self.fails(RESTORE + " s.db", "had taken effect")
        desk.do(RESTORE + " s.db && etcdctl role get app")

    def test_the_restore_of_an_old_tool_is_refused(self):
        desk, m1 = self.create(1)
        desk.do(SAVE)
        before = self.processes()
        request = desk.do("sha256sum s.db").split()[0] + "  "
        record = (f"01\n{request}\nrevision 2 of s.db, bumped to 2000000000\n"
                  "--initial-cluster=m1=https://10.0.0.1:2380\n")
        # 1.4.0 writes the first two. 1.5.0 writes the last when it takes such a restore over.
        for end in "", "restored\n", "2000000000 follows ran\n":
            m1.write("/etc/etcdd/.restore", record + end)
            for command in RESTORE + " s.db", ABORT:
                self.fails(command, "has begun a restore on m1", "with the etcddutl of 1.5.0")
            self.assertEqual(m1.do("cat /etc/etcdd/.restore"), record + end)
        self.assertEqual(self.processes(), before)
        self.assert_value(desk, "greeting", "later")

    def test_a_snapshot_twice(self):
        desk, m1 = self.create(1)
        desk.do("etcdctl snapshot save \"it's.db\"")
        revisions = []
        for is_stopped in False, True:
            revisions.append(json.loads(desk.do("etcdctl put greeting later -w json")))
            if is_stopped:  # only its disk tells the revision
                m1.do("systemctl stop etcdd")
            self.assertNotIn("Warning", desk.do("etcddutl cluster restore it*.db"))
            self.assert_value(desk, "greeting", "hello")
        revisions.append(json.loads(desk.do("etcdctl put greeting later -w json")))
        first, second, third = (each["header"]["revision"] for each in revisions)
        self.assertLess(first + 10**9, second)
        self.assertLess(second + 10**9, third)

    def test_a_cut_link_and_a_holder_that_comes_back(self):
        desk, m1 = self.create(1)
        desk.do(SAVE)
        self.use_real_ssh(m1)
        self.wrap_program(m1, "systemctl", HOLDS)
        restore = RESTORE + " s.db --timeout 40s"
        first, log = self.start_until_held(restore, m1, "stop")
        # A holder that waits for a slow step keeps its lock for longer than it may be silent.
        self.fails(APPLY + " --timeout 12s", "another `etcddutl cluster` holds m1")
        # sshd gets no packet of this connection any more, and no sign of its end.
        desk.do("ip address add 10.0.0.101/24 dev eth0 && "
                "ip route replace 10.0.0.0/24 dev eth0 src 10.0.0.101 && "
                "ip rule add from 10.0.0.100 blackhole")
        os.kill(first, signal.SIGSTOP)
        m1.do("rm /run/hold-stop")
        self.assertIn("Finish the interrupted restore", desk.do(restore))
        desk.do("etcdctl put greeting restored")
        before = self.processes()
        desk.do("ip rule delete from 10.0.0.100 blackhole")
        os.kill(first, signal.SIGCONT)
        desk.do("wait")
        self.assertIn("ended with 1", log.read_text())
        self.assertEqual(self.processes(), before)
        self.assert_all_have("restored")


if __name__ == "__main__":
    ClusterRestoreTest.programs()
    machine.enter_namespaces()
    unittest.main()
