"""A cluster changes from etcd to etcdd and back while members of both kinds are killed and paused.
In-place migrations meet kills, partitions and full disks. Clients and watchers must see one
history, all members hold the same in the end, and each of them starts again.

  mixed_chaos_test.py                     etcd 3.7
  mixed_chaos_test.py --slow 3.5 3.6 3.7  these releases, and every member changes, both ways

Exit code 77: etcd cannot be built here (build_etcd.sh). Networks and disks need root.
"""

import os
import signal
import time
import unittest

import member
import mixed_case
import netns
import small_disk
from chaos_case import SLOW
from mixed_case import ETCD_FLAGS, OURS, MixedCase, kind_under_load

_NO_NETWORK = netns.usable()
_CHANGES = 3 if SLOW else 1
# Room for two segments of the log, and then some.
_DISK_MIB = 400


class MixedChaosTest(MixedCase):
    def there_and_back(self, cluster, load, trouble):
        """`trouble(members)` happens to some of these before, during and after each change."""
        trouble(cluster.members)
        for kind, args in (member.Member, OURS), (kind_under_load(self.release), ETCD_FLAGS):
            for old in list(cluster.members)[:_CHANGES]:
                there = list(cluster.members)
                new = self.announce(cluster, kind, args)
                new.launch()
                trouble(there)
                self.serve(new)
                trouble([new])
                self.promote(there, new)
                load.joined(new)
                trouble(cluster.members)
                load.left(old)
                self.remove(cluster, old)
                trouble(cluster.members)
                self.compare(cluster.members)

    def serve(self, new):
        """A member that joins ends while another one does not say what it is. It is started again,
        as by its service."""
        def serves():
            if new.process.poll() is not None:
                new.launch()
            return new.ready in new.messages()
        try:
            self.until(f"{new.name} serves", serves)
        except AssertionError:
            self.fail(f"{new.name} does not serve:\n{new.log_text()}")
        self.renew(new)

    def leader_of(self, cluster):
        """Among those that serve: a member that joins does not vote yet."""
        return self.leader_among([m for m in cluster.members if m in self.clients])

    def back_again(self, m):
        """A member that has ended starts on its data."""
        m.start()
        self.renew(m)

    @staticmethod
    def replaced(cluster, load, old, heir):
        load.left(old)
        load.joined(heir)
        cluster.members[cluster.members.index(old)] = heir

    def test_killed_and_paused(self):
        cluster, load = self.chaos(3, *ETCD_FLAGS, kind=kind_under_load(self.release))

        def trouble(members):
            for victim in {self.rng.choice(members), self.rng.choice(members)}:
                victim.kill()
                load.progress(self.rng.randrange(30))
                self.back_again(victim)
            paused = self.leader_of(cluster)
            paused.signal(signal.SIGSTOP)
            time.sleep(1)
            paused.signal(signal.SIGCONT)
            load.progress(20)
        self.there_and_back(cluster, load, trouble)
        self.finish(cluster, load)

    def test_in_place_after_kills(self):
        """What a killed member of etcd left behind is taken over, also while another one is gone
        for a moment."""
        cluster, load = self.chaos(3, *ETCD_FLAGS, kind=kind_under_load(self.release))
        for old in list(cluster.members):
            load.progress(self.rng.randrange(100))
            old.kill()
            heir = self.heir(old)
            heir.launch()
            time.sleep(self.rng.random() * 0.5)
            heir.kill()
            self.back_again(heir)
            self.replaced(cluster, load, old, heir)
            victim = self.rng.choice(cluster.members)
            victim.kill()
            load.progress(20)
            self.back_again(victim)
            self.compare(cluster.members)
        self.finish(cluster, load)

    @unittest.skipIf(_NO_NETWORK, _NO_NETWORK)
    def test_in_place_while_cut_off(self):
        """A member is cut off, falls behind, and is taken over before the network returns."""
        net = netns.Network(3)
        self.addCleanup(net.close)
        cluster, load = self.chaos(3, *ETCD_FLAGS, places=net.places,
                                   kind=kind_under_load(self.release))
        for old in list(cluster.members):
            net.isolate(net.hosts.index(old.host))
            load.progress(20)
            old.kill()
            heir = self.heir(old).launch()
            time.sleep(self.rng.random() * 3)
            load.progress(20)
            net.heal()
            heir.wait_for_log(heir.ready)
            self.renew(heir)
            self.replaced(cluster, load, old, heir)
            self.compare(cluster.members)
        self.finish(cluster, load)

    def on_small_disk(self, kind):
        def make(**options):
            made = kind(**options)
            if not small_disk.mount(made.data_dir, _DISK_MIB):
                self.skipTest("mount is not allowed here")
            self.addCleanup(self.unmount, made)
            return made
        return make

    @unittest.skipUnless(os.geteuid() == 0, "mounts file systems")
    def test_in_place_on_full_disks(self):
        """A take-over without room fails. etcd goes on with its files, and the next one works."""
        etcd = self.on_small_disk(kind_under_load(self.release))
        cluster, load = self.chaos(3, *ETCD_FLAGS, kind=etcd)
        for old, free_kib in zip(list(cluster.members), (0, 1024, 16384)):
            old.kill()
            ballast = small_disk.fill(old.data_dir, free_kib)
            heir = self.heir(old)
            self.addCleanup(self.kill_if_alive, heir)
            self.assertEqual(heir.run_to_end(), 1)
            self.assertIn("no space left", heir.log_text().lower())
            os.remove(ballast)
            self.back_again(old)
            load.progress(20)
            old.kill()
            self.back_again(heir)
            self.replaced(cluster, load, old, heir)
            self.compare(cluster.members)
        self.finish(cluster, load)

    @staticmethod
    def kill_if_alive(m):
        if m.process is not None and m.process.poll() is None:
            m.kill()

    def unmount(self, m):
        self.kill_if_alive(m)
        small_disk.unmount(m.data_dir)


if __name__ == "__main__":
    mixed_case.main(MixedChaosTest)
