#!/usr/bin/env python3
"""`etcddutl cluster` on real members: what it refuses, and how it goes on after a failure."""

import json
import os
import re
import subprocess
import unittest

import polling
import relay
import s3_mock
import s3_servers
from manual import cluster_case, machine, page

APPLY = cluster_case.APPLY
NEW_SETTING = "sed -i '$a ETCD_QUOTA_BACKEND_BYTES=4294967296' cluster/*/etcdd.env"
FILES = "sha256sum /etc/default/etcdd /etc/etcdd/* /etc/etcdd/.*.env"
TARBALL_FILES = ("mkdir -p etcdd/systemd && cp /usr/local/bin/etcdd /usr/local/bin/etcddutl etcdd "
                 f"&& cp {page.ROOT}/cmd/etcdd/etcdd.service etcdd/systemd "
                 "&& touch etcdd/systemd/a.conf")
PACK = "tar -I 'gzip -1' -cf etcdd.tar.gz etcdd"


class ClusterCommandTest(cluster_case.ClusterCase):
    def test_settings(self):
        desk, m1, *_ = self.create()
        before = self.processes()
        desk.do("sed -i '$a # only a comment' cluster/*/etcdd.env")
        self.assertIn("Nothing was changed", desk.do(APPLY + " --package etcdd.deb"))
        desk.do(NEW_SETTING)
        self.fails("etcddutl cluster status", "for its new settings (ETCD_QUOTA_BACKEND_BYTES)")
        self.fails("etcddutl cluster apply </dev/null", "needs --yes")
        self.assertIn("Restart m1", desk.do("etcddutl cluster apply --dry-run"))

        m1.do("systemctl stop etcdd")
        self.wrap_ssh('[ "$1" != root@10.0.0.1 ] || exec sleep 600')
        desk.do("etcddutl init renew")
        self.fails(APPLY, "Update server.crt on m3", "the quorum needs it",
                   "root@10.0.0.1 has not answered within 30s")
        self.assertEqual(self.processes()[1:], before[1:])

        self.wrap_ssh("")
        leader, = (each["name"] for each in self.status()["members"] if each["role"] == "leader")
        # Of two runs, the second waits and then has nothing to do.
        logs = [desk.start(APPLY), desk.start(APPLY)]
        desk.do("wait")
        outputs = sorted((log.read_text() for log in logs), key=len)
        self.assertRegex(outputs[0], "Nothing was changed.\n\nended with 0")
        steps = re.findall(r"^(Start|Restart) (m\d)", outputs[1], re.MULTILINE)
        self.assertEqual((steps[0], steps[2:]), (("Start", "m1"), [("Restart", leader)]))
        desk.insist("etcddutl cluster status")

        files, before = [m.do(FILES) for m in self.members], self.processes()
        desk.do("sed -i '$a ETCD_KEY_FILE=/etc/etcdd/absent' cluster/*/etcdd.env")
        output = self.fails(APPLY, "exited at its start. It runs with its earlier files again")
        self.assertRegex(output, r"Error: m\d \(10.0.0.\d\): .*last error: .*absent")
        self.assertEqual([m.do(FILES) for m in self.members], files)
        self.assertEqual(sum(old != new for old, new in zip(before, self.processes())), 1)
        for m in self.members:
            m.do("chmod 0 /var/lib/etcdd/member/wal")
        self.fails(APPLY, "does not serve with its earlier files either", "Its last error")

    def test_older_copies_and_a_dead_member(self):
        desk, m1, m2, m3 = self.create()
        desk.do("etcddutl init client app && cp -r cluster old && etcddutl init revoke app")
        desk.do(APPLY)
        desk.do("etcddutl init renew --dir old && cp -r old/app given")
        self.assertIn("Add the revocations", desk.do(APPLY + " --dir old"))
        ask = ("curl -sf --cacert given/ca.crt --cert {0}/client.crt --key {0}/client.key "
               "https://10.0.0.1:2379/version")
        desk.do(ask.format("old/admin"))
        desk.insist("! " + ask.format("given"))

        self._machines.remove(m3)
        m3.switch_off()
        m4 = self.machine("m4")
        self.members = [m1, m2, m4]
        desk.do("etcddutl init remove m3 && etcddutl init add m4=10.0.0.4")
        self.fails(APPLY + " --package etcdd.deb", "the present server.crt", "--overwrite")
        self.assertIn("removed m3 did not answer",
                      desk.do(APPLY + " --package etcdd.deb --overwrite"))
        self.assertEqual([(each["name"], each["differences"]) for each in self.status()["members"]],
                         [("m1", []), ("m2", []), ("m4", [])])

        before = [m.do(FILES) for m in self.members], self.processes()
        self.fails(APPLY + " --dir old", "a membership change that this directory lacks")
        self.fails("scp -r old/m1 m1: && ssh m1 sh m1/install.sh", "that this folder lacks")
        desk.do("etcddutl init m1=10.0.0.1 --dir other")
        self.fails(APPLY + " --dir other", "has a member of another cluster")
        desk.do("cp -r cluster skipped && openssl rand -hex 32 | tee skipped/*/peer.secret")
        self.fails(APPLY + " --dir skipped", "no peer secret in common")
        self.assertEqual(([m.do(FILES) for m in self.members], self.processes()), before)

        m2.do("systemctl stop etcdd")
        m4.do("systemctl stop etcdd")
        self.wrap_ssh('[ "$1" = root@10.0.0.1 ] || exit 255')
        desk.do(NEW_SETTING)
        self.fails(APPLY + " --allow-downtime", "no quorum", "docs/membership.md")
        self.assertEqual(m1.servers(), before[1][0])
        self.assertFalse(m1.path("m1/peer.secret").exists())

    def test_two_copies_of_the_directory(self):
        desk, m1, m2 = self.create(2)
        ask = ("curl -sf --cacert cluster/app/ca.crt --cert cluster/app/client.crt --key "
               "cluster/app/client.key https://{}:2379/version")
        desk.do("etcddutl init client app && cp -r cluster old && etcddutl init renew --only app")
        desk.do(f"{NEW_SETTING} && {APPLY} --allow-downtime && " + ask.format(m2.ip))
        before = self.processes()
        # The disk of m1 is full, and every etcddutl refuses the settings that m2 has.
        self.wrap_program(m1, "sync", "[ -e /run/works ] || { echo No space; exit 1; }")
        m2.do(r"printf '#\\\nETCD_LOG_LEVEL=info\n' >>/etc/default/etcdd")
        desk.do("etcddutl init revoke app --dir old")
        old = APPLY + " --allow-downtime --dir old"
        self.fails(old, "m1 (10.0.0.1): No space", "(ETCD_QUOTA_BACKEND_BYTES)", "--overwrite")
        desk.insist("! " + ask.format(m2.ip))
        self.assertEqual(self.processes(), before)
        m1.do("touch /run/works")
        m2.do("cp /etc/etcdd/.started.env /etc/default/etcdd")
        desk.do(old + " --overwrite")
        desk.insist("! " + ask.format(m1.ip))
        self.assertNotIn("QUOTA", m1.do("cat /etc/default/etcdd"))

        desk.do(f"etcddutl init client app --dir old && {old}")
        self.assertIn("a key that is not revoked", desk.do(APPLY + " --overwrite --allow-downtime"))

    def test_a_revocation_with_an_untidy_directory(self):
        desk, _, m2 = self.create(2)

        def revoke(name, accident, *causes):
            ask = (f"curl -sf --cacert cluster/{name}/ca.crt --cert cluster/{name}/client.crt "
                   f"--key cluster/{name}/client.key https://{m2.ip}:2379/version")
            desk.do(f"etcddutl init client {name} && {APPLY} && {ask}")
            desk.do(f"rm -rf old copy && cp -r cluster old && etcddutl init revoke {name} && "
                    f"cp -r cluster copy && {accident}")
            if causes:
                self.fails(APPLY + " --dir copy", *causes)
            else:
                desk.do(APPLY + " --dir copy")
            desk.insist("! " + ask)

        revoke("merged", "cp old/m2/clients.crl copy/m2")
        revoke("typo", "sed -i '$a ETCD_QUOTA_BACKEND_BYTES=8Gi' copy/*/etcdd.env", "8Gi")
        revoke("renewed", f"etcddutl init renew --only renewed --dir old && {APPLY} --dir old && "
                          "cp old/renewed/* cluster/renewed && "
                          "sed -i '$a ETCD_QUOTA_BACKEND_BYTES=8Gi' copy/*/etcdd.env", "8Gi")
        revoke("incomplete", "rm copy/m2/server.key", "server.key")
        revoke("keyless", f"etcddutl init client other --dir old && {APPLY} --dir old && "
                          "rm -r copy/ca")

        # An older copy cannot revoke a key that it does not know, and says so before it fails.
        desk.do("etcddutl init client app && rm -r old && cp -r cluster old")
        desk.do(f"rm -r cluster/app && etcddutl init client app && {NEW_SETTING}")
        desk.do(f"{APPLY} --allow-downtime && etcddutl init revoke app --dir old")
        self.fails(APPLY + " --dir old", "--overwrite", "a key that is not revoked")
        desk.do("rm -r old/ca")
        self.fails("etcddutl cluster status --dir old", "a key that is not revoked")

    def test_a_revocation_beside_a_held_lock(self):
        desk, m1, m2 = self.create(2)
        m2.start("flock /etc/default sleep 600")
        m2.insist("! flock -n /etc/default true")
        desk.do("etcddutl init client app && etcddutl init revoke app")
        self.fails(APPLY + " --timeout 12s", "Update clients.crl on m1", "locked /etc/default.\n")
        self.assertEqual(m1.do("cat /etc/etcdd/clients.crl"), desk.do("cat cluster/ca/clients.crl"))

    def test_a_copy_from_before_the_first_apply(self):
        desk, m1, m2 = self.machine("desk"), self.machine("m1"), self.machine("m2")
        self.desk = desk
        apply = APPLY + " --allow-downtime --package etcdd.deb"
        desk.do("touch etcdd.deb && etcddutl init m1=10.0.0.1 && cp -r cluster first")
        desk.do(f"{NEW_SETTING} && {apply}")
        self.fails(apply + " --dir first", "(ETCD_QUOTA_BACKEND_BYTES) of m1", "--overwrite")

        desk.do("etcddutl init add m2=10.0.0.2 && cp -r cluster second")
        desk.do(f"echo ETCD_LOG_LEVEL=info >>cluster/m2/etcdd.env && {apply}")
        self.fails(apply + " --dir second", "(ETCD_LOG_LEVEL) of m2")
        # A member that comes back under its name replaces its own earlier files.
        desk.do("cp -r cluster again && etcddutl init remove m2 --dir again && "
                "etcddutl init add m2=10.0.0.2 --dir again")
        self.assertNotIn("Warning", desk.do(apply + " --dir again --dry-run"))

        for m in m1, m2:
            desk.do(f"mkdir -p rebuilt/{m.name} && cp {m.path('/etc/etcdd')}/* rebuilt/{m.name} && "
                    f"cp {m.path('/etc/default/etcdd')} rebuilt/{m.name}/etcdd.env")
        desk.do("cp -r rebuilt smaller && etcddutl init remove m2 --dir smaller")
        for name in "rebuilt", "smaller":
            desk.do(f"etcddutl init rebuild --dir {name}")
            self.assertNotIn("Warning", desk.do(f"{apply} --dir {name} --dry-run"))
        desk.do(f"echo ETCD_LOG_LEVEL=info >>cluster/m1/etcdd.env && {apply}")
        self.fails(apply + " --dir rebuilt", "(ETCD_LOG_LEVEL) of m1")

        # 1.4.0 and earlier wrote no record.
        desk.do("rm second/*/last-seen.txt && etcddutl init renew --dir second")
        self.assertIn("has no record", desk.do(apply + " --dir second --dry-run"))

    def test_a_job_applies_fresh_checkouts(self):
        self.desk, m1 = self.machine("desk"), self.machine("m1")
        self.desk.do("touch etcdd.deb && etcddutl init m1=10.0.0.1 && mv cluster repository")
        for commit in 1, 2, 3:
            self.desk.do(f"echo ETCD_LEADER_PRIORITY={commit} >>repository/m1/etcdd.env && "
                         "rm -rf cluster && cp -a repository cluster && "
                         f"{APPLY} --allow-downtime --package etcdd.deb")
        m1.do("grep -x ETCD_LEADER_PRIORITY=3 /etc/default/etcdd")

    def test_apply_follows_installs_by_hand(self):
        self.desk, _ = self.machine("desk"), self.machine("m1")
        by_hand = "scp -r cluster/m1 etcdd.deb m1: && ssh m1 sh m1/install.sh etcdd.deb"
        self.desk.do(f"touch etcdd.deb && etcddutl init m1=10.0.0.1 && {by_hand}")
        self.desk.do(f"etcddutl init rotate trust && {by_hand} && etcddutl init rotate issue")
        self.desk.do(f"{by_hand} && etcddutl init rotate finish && {NEW_SETTING}")
        self.assertNotIn("Warning", self.desk.do(APPLY + " --allow-downtime"))

    def test_what_would_fail_later_does_not_match(self):
        self.mount_share()
        desk, m1 = self.create(1, "--backup-url file:///mnt/backups/etcd")
        m1.do("systemctl disable etcdd && chmod 600 /etc/etcdd/server.key")
        self.fails("etcddutl cluster status", "after a reboot", "server.key")
        self.wrap_program(m1, "sync", 'echo "$@" >>/run/synced')
        self.assertIn("Enable the service of m1 for the next boot (10.0.0.1)", desk.do(APPLY))
        self.assertIn(".wants", m1.do("cat /run/synced"))
        desk.do("etcddutl cluster status")

        m1.do("openssl rand -hex 32 | tee /etc/password >/etc/jwt.key")
        m1.do("install -d -m 700 -o etcdd /var/lib/audit")
        desk.do("echo ETCD_AUDIT_LOG_PATH=/var/lib/audit/2027/log >>cluster/m1/etcdd.env")
        desk.do("echo ETCD_ROOT_PASSWORD_FILE=/etc/password >>cluster/m1/etcdd.env")
        desk.do("echo ETCD_AUTH_TOKEN=jwt,sign-method=HS256,priv-key=/etc/jwt.key "
                ">>cluster/m1/etcdd.env && sed -i s,/backups/etcd,/backups/etcd/2027/a, "
                f"cluster/m1/etcdd.env && {APPLY} --allow-downtime")
        m1.do("mv /etc/password /etc/password.old")
        self.fails("etcddutl cluster status", "would not start again", "/etc/password")
        m1.do("install -m 600 /etc/password.old /etc/password")
        self.fails("etcddutl cluster status", "would not start again", "/etc/password")
        m1.do("install -m 644 /dev/null /etc/password && mv /var/lib/audit /var/lib/old")
        self.fails("etcddutl cluster status", "would not start", "/etc/password", "audit/2027/log")
        m1.do("mkdir -p /var/lib/audit/2027")
        self.fails("etcddutl cluster status", "would not start", "audit/2027/log")
        m1.do("rmdir /var/lib/audit/2027 && chown etcdd /var/lib/audit")
        m1.do("mv /etc/password.old /etc/password && mv /etc/jwt.key /etc/jwt.old")
        for command in APPLY, "etcddutl cluster status":
            self.fails(command, "would not start again", "/etc/jwt.key")
        before = self.processes()
        desk.do("echo ETCD_CLIENT_CERT_FILE=/has/no/effect >>cluster/m1/etcdd.env")
        self.fails(APPLY + " --allow-downtime", "would not start again")
        self.assertEqual(self.processes(), before)
        m1.do("mv /etc/jwt.old /etc/jwt.key")
        desk.do(APPLY + " --allow-downtime")

        desk.do("cp -r cluster moved && sed -i s,/mnt/backups,/mnt/other, moved/m1/etcdd.env")
        m1.do("""echo '{"level":"error","msg":"last week"}' >>/run/etcdd.log""")
        output = self.fails(APPLY + " --allow-downtime --dir moved", "write to /mnt/other/etcd")
        self.assertNotIn("last week", output)
        m1.do("chmod 500 /mnt/backups/etcd/2027/a")
        for command in APPLY, "etcddutl cluster status":
            self.fails(command, "cannot write to the directory of its backup")

    def test_each_run_checks_the_backup_anew(self):
        self.desk, m1 = self.machine("desk"), self.machine("m1")
        subprocess.run("ip link set lo up && ip address replace 10.0.0.200/24 dev hub", shell=True,
                       check=True)
        s3 = s3_mock.S3Mock()
        self.addCleanup(s3.stop)
        self.addCleanup(relay.Relay(9000, s3.port, host="10.0.0.200").close)
        self.desk.write("keys", f"[default]\naws_access_key_id={s3_servers.ACCESS_KEY}\n"
                                f"aws_secret_access_key={s3_servers.SECRET_KEY}\n")
        # The check needs no metrics.
        self.desk.do("etcddutl init m1=10.0.0.1 --set ETCD_LISTEN_METRICS_URLS= --backup-url "
                     f"'{s3.url()}?endpoint=http://10.0.0.200:9000&style=path' "
                     "--backup-credentials-file keys && touch etcdd.deb")
        self.desk.do(r"""sed -i "s/'/\"/g" cluster/m1/etcdd.env""")  # for the stand-in of systemd
        output = self.desk.do(f"{APPLY} --package etcdd.deb && etcddutl cluster status")
        self.assertNotIn("not checked", output)

        apply = APPLY + " --timeout 20s"
        self.desk.do("sed -i s/secret_access_key=/\\&x/ cluster/m1/backup.credentials")
        for command in apply, apply, "etcddutl cluster status":
            self.fails(command, "has a backup that does not work")
        self.desk.do(f"cp keys cluster/m1/backup.credentials && {APPLY}")

        s3.choose = lambda request: s3_mock.HANG
        self.fails(apply, "has a backup that could not be checked")
        code, output = self.desk.run("etcddutl cluster status --timeout 20s -w json 2>/dev/null")
        self.assertNotEqual(code, 0)
        self.assertRegex(json.loads(output)["members"][0]["differences"][0], "has a backup that")
        self.assertEqual(len(m1.servers()), 1)

    def test_a_read_only_archive_is_not_checked(self):
        self.mount_share()
        desk, _ = self.create(1, "--backup-url file:///mnt/backups/etcd")
        desk.do("echo ETCD_BACKUP_READ_ONLY=true >>cluster/m1/etcdd.env && "
                "echo ETCD_BACKUP_RESTORE_IF_EMPTY=true >>cluster/m1/etcdd.env")
        desk.do(APPLY + " --allow-downtime --timeout 30s && etcddutl cluster status")
        desk.do("sed -i s,/backups/etcd,/backups/not/writable, cluster/m1/etcdd.env")
        desk.do(APPLY + " --allow-downtime --timeout 30s")

    def test_the_checks_have_the_groups_of_the_service(self):
        self.mount_share()
        desk, m1 = self.create(1, "--backup-url file:///mnt/backups/etcd")
        m1.write("/etc/systemd/system/etcdd.service.d/group.conf",
                 "[Service]\nSupplementaryGroups=backup\n")
        m1.do("echo backup:x:34: >>/etc/group && install -d -m 770 -g backup /mnt/backups/group")
        desk.do("sed -i s,/backups/etcd,/backups/group, cluster/m1/etcdd.env")
        desk.do(APPLY + " --allow-downtime && etcddutl cluster status")

    def test_a_stopped_member_that_does_not_start(self):
        desk, m1 = self.create(1)
        m1.do("systemctl stop etcdd && cd /var/lib && mkdir -m 700 disk && "
              "install -d -o etcdd disk/etcdd && mv etcdd/member disk/etcdd")
        desk.do("echo ETCD_DATA_DIR=/var/lib/disk/etcdd >>cluster/m1/etcdd.env")
        # The script watches until the member has exited.
        self.wrap_program(m1, "timeout", '[ "$1" != --foreground ] || { shift 2; exec "$@"; }')
        self.fails(APPLY, "stays stopped", "Permission denied")
        m1.do("test ! -e /var/lib/etcdd/member")
        self.assertEqual(m1.servers(), [])

        # The script has stopped watching when the member exits.
        m1.do("""sed -i 's/exec "$@";/"$@"; exit 0;/' /usr/local/bin/timeout""")
        self.assertRegex(self.fails(APPLY, "no lasting effect"), "last error: .*Permission denied")
        m1.do("chmod 755 /var/lib/disk")
        desk.do(APPLY)
        self.assert_value(desk, "greeting", "hello", "https://10.0.0.1:2379")

    def test_programs_that_are_too_old(self):
        desk, m1 = self.create(1)
        before = self.processes(), m1.do("sha256sum /etc/etcdd/* /etc/default/etcdd")
        desk.do(f"{NEW_SETTING} && etcdctl snapshot save s.db && scp -r cluster/m1 m1:")
        desk.do("mkdir etcdd-v1.4.0-linux-amd64 && tar -czf old.tar.gz etcdd-v1.4.0-linux-amd64")
        apply, restore = APPLY + " --allow-downtime", "etcddutl cluster restore --yes s.db"
        by_hand = "scp old.tar.gz m1: && ssh m1 sh m1/install.sh"
        for command in f"{apply} --package", f"{restore} --package", by_hand:
            self.fails(command + " old.tar.gz", "the package has etcdd 1.4.0, which is too old")

        def announce_1_4(name, argument, text):
            m1.install_copy(name, os.path.abspath(self.programs()[name]))
            self.wrap_program(m1, name, f'[ "$1" != {argument} ] || exec echo "{text}: 1.4.0"')

        announce_1_4("etcddutl", "version", "etcddutl version")
        for command in by_hand, apply, restore:
            self.fails(command, "etcddutl is older than 1.5.0")
        announce_1_4("etcdd", "--version", "etcdd Version")
        for command in apply, apply + " --package etcdd.deb", restore, "etcddutl cluster status":
            self.fails(command, "the machine of m1 has etcdd 1.4", "to 1.5.0 first")
        self.assertEqual((self.processes(), m1.do("sha256sum /etc/etcdd/* /etc/default/etcdd")),
                         before)
        m1.do("systemctl stop etcdd")
        self.assertIn("Start m1", desk.do(apply + " --package etcdd.deb --dry-run"))

    def test_a_tool_that_does_not_run(self):
        desk, m1 = self.create(1)
        desk.do("scp -r cluster/m1 m1:")
        m1.install_copy("etcddutl", os.path.abspath(self.programs()["etcddutl"]))
        self.wrap_program(m1, "etcddutl", "cat /run/cause >&2; exit 1")
        for cause in "", "GLIBC_2.34 not found":
            m1.write("/run/cause", cause)
            self.fails("ssh m1 sh m1/install.sh", cause, "/etcddutl does not run")

        # The operator follows the advice, with a sudo whose PATH lacks /usr/local/bin. The
        # stand-ins for the system's programs are there too, so they get another folder.
        desk.do(f"{TARBALL_FILES} && {PACK} && scp etcdd.tar.gz m1:")
        m1.install_copy("etcdd", os.path.abspath(self.programs()["etcdd"]))
        m1.do("systemctl restart etcdd")
        m1.do("mkdir /run/system && ln -s /usr/local/bin/* /run/system && rm /run/system/etcdd*")
        install = "ssh m1 env PATH=/run/system:/usr/sbin:/usr/bin sh m1/install.sh etcdd.tar.gz"
        desk.do(install)
        self.assertIn("etcddutl version: ", m1.do("etcddutl version"))

        # A rollback puts back the programs themselves, and not the links that PATH leads to.
        m1.do("ln -s /usr/local/bin/etcdd /usr/local/bin/etcddutl /run/system")
        programs = m1.do("sha256sum /usr/local/bin/etcdd*")
        desk.do(f"cp /bin/false etcdd/etcdd && {PACK} && scp etcdd.tar.gz m1:")
        self.fails(install, "It runs with its earlier files again")
        self.assertEqual(m1.do("sha256sum /usr/local/bin/etcdd*"), programs)
        self.assert_value(desk, "greeting", "hello", "https://10.0.0.1:2379")

    def test_a_half_installed_machine(self):
        desk, _ = self.create(1)
        m2 = self.machine("m2")
        install = APPLY + " --allow-downtime --package etcdd.deb"
        self.wrap_program(m2, "systemctl", '[ "$1" != stop ] || [ -e /run/etcdd.log ] || exit')
        self.wrap_program(m2, "apt-get",
                          "[ -e /run/repaired ] || { echo E: dpkg was interrupted; exit 100; }")
        m2.write("/usr/local/bin/dpkg", "#!/bin/sh\n", 0o755)
        desk.do("etcddutl init add m2=10.0.0.2")
        self.fails(install, "(10.0.0.2, ", "the version in etcdd.deb", "dpkg was interrupted")
        desk.do("etcddutl init remove m2 && sed -i 's/$/\\r/' cluster/m1/membership.log")
        desk.do(APPLY)
        m2.do("test ! -e /etc/etcdd")

        desk.do("etcddutl init add m2=10.0.0.2")
        self.fails(install, "dpkg was interrupted")
        m2.write("/usr/local/bin/dpkg", '#!/bin/sh\n[ "$3" != -a ] || touch /run/repaired\n', 0o755)
        desk.do(install)
        desk.do("rm cluster/*/membership.log")
        self.fails(APPLY, "membership.log")

    def test_the_scripts_read_settings_as_systemd_does(self):
        self.mount_share()
        desk, m1 = self.create(1, "--backup-url file:///mnt/backups/etcd")
        quote = r"""sed -i -E 's/^(.*(TOKEN|BACKUP_KEY_FILE))=(.*)/\1="\3"/' cluster/m1/etcdd.env"""
        desk.do(f"{quote} && scp -r cluster/m1 m1:")
        m1.do("mv m1/backup.key key")
        self.fails("ssh m1 sh m1/install.sh", "backup.key is missing or empty")
        m1.do("mv key m1/backup.key")
        self.assertIn("Delete the copied secrets", desk.do(APPLY))
        m1.do("test ! -e m1/peer.secret")

        m1.do("echo ETCD_LOG_LEVEL=info >>/etc/default/etcdd")
        self.fails(APPLY + " --allow-downtime", "has settings that this script did not install")
        m1.do("echo '# only a comment' >/etc/default/etcdd")
        desk.do(APPLY + " --allow-downtime")

    def test_a_cluster_of_one_grows_and_shrinks(self):
        desk, m1 = self.create(1)
        m2, m3 = self.machine("m2"), self.machine("m3")
        desk.do("etcddutl init client app --days 20")
        self.fails("etcddutl cluster status", "the certificate of app expires soon")
        desk.do(f"etcddutl init revoke app && etcddutl init rotate trust && {APPLY}")
        status = self.status()
        self.assertEqual((status["rotation"], status["problems"]), ("trust", []))
        self.assertEqual(status["certificates"][-1]["state"], "revoked")
        desk.do("etcddutl init add m2=10.0.0.2 && cp -r cluster all && "
                "etcddutl init remove m1 --dir all && etcddutl init add m3=10.0.0.3")
        self.fails(APPLY + " --dir all --package etcdd.deb", "would create an empty cluster")
        self.fails(APPLY, "Give --package")
        desk.do(APPLY + " --package etcdd.deb")

        desk.do("scp -r cluster/m1 m1: && etcddutl init remove m1")
        self.fails(APPLY, "add --allow-downtime")
        self.assertEqual(m1.do("find . /etc /var/lib -name '*.secret' -o -name '*.key'"), "")
        m1.do("ls /var/lib/etcdd/*/wal/*.wal")
        desk.do(APPLY + " --allow-downtime")
        for m in m2, m3:
            self.assert_value(desk, "greeting", "hello", f"https://{m.ip}:2379")

    def test_an_addition_that_is_taken_back(self):
        desk, _ = self.create(1)
        m2 = self.machine("m2")
        desk.do("etcddutl init add m2=10.0.0.2")
        self.fails(APPLY + " --package etcdd.deb", "add --allow-downtime")
        # The settings of m1 have never listed m2. The first run ends between its two steps.
        self.wrap_program(m2, "systemctl", '[ "$1" != stop ] || [ -e /run/works ] || exit')
        desk.do("etcddutl init remove m2")
        self.fails(APPLY, "Remove m2 from the cluster", "Error: m2")
        self.fails("etcddutl cluster status", "still has the secrets")
        m2.do("touch /run/works")
        desk.do(APPLY)
        m2.do("test ! -e /etc/etcdd")
        self.assertEqual(m2.servers(), [])
        self.wrap_ssh('[ "$1" = root@10.0.0.1 ] || touch asked')
        desk.do(f"{APPLY} && test ! -e asked")

        # A removed address does not join by itself.
        desk.do("etcddutl init add m2=10.0.0.2 && scp -r cluster/m2 m2: && "
                "ssh m2 sh m2/install.sh && ssh m2 rm -r m2 && cat cluster/m1/membership.log | "
                "ssh m1 'cat >/etc/etcdd/membership.log'")
        self.fails("etcddutl cluster apply </dev/null", "needs --yes")
        self.assertNotIn("10.0.0.2", desk.do("etcdctl member list"))

    def test_accidents_during_a_run(self):
        desk, _, _, m3 = self.create()
        # A look at the data disk of m3 hangs. The next run must not find that machine locked.
        self.wrap_program(m3, "ls", "[ ! -e /run/hangs ] || sleep 600")
        m3.do("touch /run/hangs")
        self.fails(APPLY + " --timeout 40s", "root@10.0.0.3 has not answered")
        m3.do("rm /run/hangs")
        desk.do(APPLY + " --timeout 40s")

        # A voter stops while another one installs the package.
        for m in self.members:
            self.wrap_program(m, "apt-get",
                              "touch /run/installs; until [ -e /run/go ]; do sleep 0.1; done")
        desk.do(f"tar -cf other.deb -T /dev/null && {NEW_SETTING}")
        log = desk.start(APPLY + " --package other.deb")
        polling.until("apt-get", lambda: any(m.path("/run/installs").exists()
                                             for m in self.members))
        other, _, installs = sorted(self.members, key=lambda m: m.path("/run/installs").exists())
        other.do("systemctl stop etcdd")
        before = self.processes()
        installs.do("touch /run/go")
        polling.until("the end", lambda: "ended with" in log.read_text()
                      or self.processes() != before)
        self.assertIn(f"the quorum needs {installs.name}", log.read_text())
        self.assertEqual(self.processes(), before)

    def test_another_package_is_no_upgrade(self):
        desk, _ = self.create(1)
        desk.write("other/DEBIAN/control",
                   "Package: etcd-is-etcdd\nVersion: 9\nArchitecture: all\n")
        desk.do("chmod 755 other/DEBIAN && dpkg-deb --build other")
        self.fails(APPLY + " --allow-downtime --package other.deb", "Give the package etcdd")

    def test_a_tarball_whose_server_does_not_start(self):
        desk, m1 = self.create(1)
        for name, program in self.programs().items():
            m1.install_copy(name, os.path.abspath(program))
        m1.do("systemctl restart etcdd")
        desk.do(TARBALL_FILES)
        upgrade = APPLY + " --allow-downtime --package etcdd.tar.gz"
        desk.do(f"cp /bin/false etcdd/etcdd && echo >>etcdd/etcddutl && {PACK}")
        programs = m1.do("sha256sum /usr/local/bin/etcdd*")
        self.wrap_program(m1, "sync", 'echo "$@" >>/run/synced; [ ! -e /run/full ] || '
                                      '[ "$1" != /usr/local/bin/etcddutl.new ] || exit 1')
        m1.do("touch /run/full")
        self.fails(upgrade)
        m1.do("rm /run/full")
        self.assertEqual(m1.do("sha256sum /usr/local/bin/etcdd*"), programs)
        self.fails(upgrade, "It runs with its earlier files again")
        self.assertIn("/etc/systemd/system/etcdd.service.new", m1.do("cat /run/synced"))
        self.assertEqual(m1.do("sha256sum /usr/local/bin/etcdd*"), programs)
        desk.insist("etcddutl cluster status")
        before = self.processes()
        desk.do(f"cp /usr/local/bin/etcdd etcdd && echo >>etcdd/etcdd && {PACK} && {upgrade}")
        self.assertNotEqual(self.processes(), before)
        self.assertIn("Nothing was changed", desk.do(upgrade))
        self.assertEqual(m1.do("ls -A /var/lib /usr/local/bin | grep etcdd"),
                         "etcdd\netcddutl\netcdd\n")

    def test_what_it_finds_on_a_new_machine(self):
        self.desk, m1 = self.machine("desk"), self.machine("m1")
        self.desk.do("etcddutl init m1=10.0.0.1")
        # A drop-in has given this member its settings.
        self.start_services([m1], more="ETCD_INITIAL_CLUSTER=m1=http://10.0.0.1:2380\n")
        m1.do("rm /etc/default/etcdd")
        self.fails(APPLY, "has a member of another cluster")

        m1.do("systemctl stop etcdd")
        m1.write("/etc/systemd/system/etcdd.service.d/own.conf",
                 "[Service]\nEnvironment=ETCD_INITIAL_CLUSTER=m1=http://10.0.0.1:2380\n")
        self.fails(APPLY, "has a member of another cluster")
        m1.do("rm -r /etc/systemd")
        self.assertIn("whose machine has data already", self.desk.do(APPLY + " --dry-run"))

        m1.do("rm -r /var/lib/etcdd")
        m1.write("/etc/etcdd/.staged/backup.key", "of a run that a power cut has ended")
        self.desk.do(APPLY)
        m1.do("test ! -e /etc/etcdd/backup.key")

    def test_the_cluster_of_one_that_a_package_has_started_in_a_container(self):
        self.desk, m1 = self.machine("desk"), self.machine("m1")
        self.desk.do("etcddutl init m1=10.0.0.1")
        m1.do("systemctl start etcdd")
        m1.hide_programs_from_ssh()
        self.assertIn("Dry run", self.desk.do(APPLY + " --dry-run"))
        m1.insist("etcdctl put greeting hello")
        self.fails(APPLY, "has a member of another cluster")

    def test_a_login_that_is_given_up_leaves_the_terminal_before_the_next_begins(self):
        self.desk = self.machine("desk")
        self.desk.do("etcddutl init m1=10.0.0.1 m2=10.0.0.2")
        self.wrap_ssh("trap 'echo $1 >>ended; exit' TERM; while :; do sleep 0.1; done")
        self.fails("etcddutl cluster status --timeout 4s", "has not answered")
        self.assertRegex(self.desk.do("cat ended"), "10.0.0.[12]")

    def test_real_ssh_and_sudo(self):
        desk, m1 = self.machine("desk"), self.machine("m1")
        self.desk = desk
        desk.do("touch etcdd.deb")
        m1.write("/etc/sudoers", "Defaults !fqdn\nroot ALL=(ALL) ALL\n", 0o440)
        m1.do("echo 'alice:x:1000:99::/:/bin/sh' >>/etc/passwd")
        self.use_real_ssh(m1)
        desk.do("etcddutl init m1=10.0.0.1 --dir 'a $(b)' --set \"NOTE=it's \\`x\\`\"")
        flags = " --dir a\\ * --ssh-user alice --ssh-host m1=db"
        self.fails(APPLY + flags + " --package etcdd.deb", "cannot reach m1", "sudo:")
        m1.do("echo 'alice ALL=(ALL) NOPASSWD: ALL' >>/etc/sudoers")
        desk.do(APPLY + flags + " --package etcdd.deb")
        desk.do("etcddutl cluster status" + flags)
        desk.do("echo RequestTTY force >>config")
        self.fails(APPLY + flags, "RequestTTY")
        self.fails(APPLY + flags + " --ssh-host m1=-oProxyCommand", "takes NAME=HOST")


if __name__ == "__main__":
    ClusterCommandTest.programs()
    machine.enter_namespaces()
    unittest.main()
