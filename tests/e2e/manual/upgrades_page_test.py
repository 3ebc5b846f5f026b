#!/usr/bin/env python3
"""The commands of docs/upgrades.md, on directories and members that earlier releases have made."""

import functools
import json
import os

import released
from manual import reader

_APPLY = "etcddutl cluster apply --yes"


class UpgradesPageTest(reader.PageTest):
    page = "docs/upgrades.md"

    def pack(self, desk, package, programs):
        """A package for the stand-in for apt-get."""
        desk.do("rm -rf tree && mkdir tree")
        for name in "etcdd", "etcddutl":
            desk.do(f"ln -s {os.path.abspath(programs(name))} tree/{name}")
        desk.do(f"tar -chf {package} -C tree etcdd etcddutl")

    def released_cluster(self, commit):
        """By the commands of that release. The workstation then has the new tool."""
        self.mount_share()
        desk, machines = self.machine("desk"), self.three()
        self.pack(desk, "old.deb", lambda name: released.program(commit, name))
        self.pack(desk, "etcdd_new.deb", self.programs().get)
        desk.do(f"{released.program(commit, 'etcddutl')} init m1=10.0.0.1 m2=10.0.0.2 m3=10.0.0.3 "
                "--backup-url file:///mnt/backups/etcd && install -d -o etcdd /mnt/backups/etcd")
        desk.do(f"{released.program(commit, 'etcddutl')} init client app && cp -r cluster/app app")
        for m in machines:
            for name in "etcdd", "etcddutl":
                m.install_copy(name, released.program(commit, name))
            desk.do(f"scp -r cluster/{m.name} old.deb {m.name}: && "
                    f"ssh {m.name} sh {m.name}/install.sh old.deb")
        desk.do(". cluster/admin/etcdctl.env")
        desk.insist("etcdctl endpoint health && etcdctl put greeting hello")
        return desk, machines

    def assert_all_run(self, program, desk, machines):
        for m in machines:
            pid, = m.servers()
            m.do(f"cmp /proc/{pid}/exe {os.path.abspath(program)}")
            self.assert_value(desk, "greeting", "hello", f"https://{m.ip}:2379")

    def change_and_upgrade(self, commit):
        desk, machines = self.released_cluster(commit)
        before = [m.servers() for m in machines]
        desk.do(f"etcddutl init renew && {_APPLY}")
        desk.insist("etcddutl cluster status")
        self.assertEqual([m.servers() for m in machines], before)
        machines[0].do("test ! -e m1/peer.secret")

        desk.do(f"etcddutl init revoke app && {_APPLY}")
        desk.insist("! curl -sf --cacert app/ca.crt --cert app/client.crt --key app/client.key "
                    "https://10.0.0.1:2379/version")
        desk.do("sed -i '$a ETCD_KEY_FILE=/etc/etcdd/absent' cluster/*/etcdd.env")
        self.assertIn("It runs with its earlier files again", desk.run(_APPLY)[1])
        desk.do("sed -i '$d' cluster/*/etcdd.env")

        self.follow(self.below("Upgrade a cluster"), desk)
        self.assert_all_run(self.programs()["etcdd"], desk, machines)
        # A new directory has this setting, which the old release does not know.
        desk.do("sed -i '$a ETCD_AUTO_COMPACTION_MIN_RETENTION=5m' cluster/*/etcdd.env")
        desk.do(_APPLY + " --package old.deb")
        self.assert_all_run(released.program(commit), desk, machines)
        return desk, machines

    def test_from_1_2(self):
        self.change_and_upgrade("dd0a5ec8")

    def test_from_1_3(self):
        desk, machines = self.change_and_upgrade("1bfefc37")
        for m in machines:
            m.hide_programs_from_ssh()
        self.follow(self.below("Upgrade a cluster"), desk)
        self.assert_all_run(self.programs()["etcdd"], desk, machines)

    def test_from_1_4_with_a_standby(self):
        self.mount_share()
        desk, machines = self.machine("desk"), [*self.three(), self.machine("m4")]
        old = functools.partial(released.program, "74b16e77")
        self.pack(desk, "old.deb", old)
        self.pack(desk, "etcdd_new.deb", self.programs().get)
        for m in machines:
            for name in "etcdd", "etcddutl":
                m.install_copy(name, old(name))
        desk.do(f"{old('etcddutl')} init m1=10.0.0.1 m2=10.0.0.2 m3=10.0.0.3 m4=10.0.0.4 "
                "--standby m4 --backup-url file:///mnt/backups/etcd")
        desk.do(f"{old('etcddutl')} cluster apply --yes --package old.deb")
        desk.do(". cluster/admin/etcdctl.env && etcdctl put greeting hello")
        members = desk.do("etcdctl member list")

        def assert_cluster_runs(program, key):
            self.assert_all_run(program, desk, machines[:3])
            machines[3].do(f"cmp /proc/{machines[3].servers()[0]}/exe {os.path.abspath(program)}")
            self.assertEqual(desk.do("etcdctl member list"), members)
            revision = json.loads(desk.do(f"etcdctl put {key} 1 -w json"))["header"]["revision"]
            desk.insist("ETCDCTL_ENDPOINTS=https://10.0.0.4:2379 etcdctl get --consistency s "
                        f"{key} | grep {key}")
            desk.insist("etcddutl backup list file:///mnt/backups/etcd -w json | "
                        f"grep -E '\"revision\": ?{revision}\\b'")
            desk.insist("etcddutl cluster status")

        self.follow(self.below("Upgrade a cluster"), desk)
        assert_cluster_runs(self.programs()["etcdd"], "upgraded")
        desk.do(_APPLY + " --package old.deb")
        assert_cluster_runs(old("etcdd"), "rolled-back")


if __name__ == "__main__":
    reader.main(UpgradesPageTest)
