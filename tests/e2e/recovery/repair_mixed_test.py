"""Repairs of a log beside members of etcd and of etcdd 0.2."""

import unittest

import api
import member
import mixed_case
import released
from repair_case import WAITS, RepairCase, damage_log


class BesideTheFirstReleaseTest(RepairCase):

    @classmethod
    def setUpClass(cls):
        cls.old = {"program": released.program("6f185a9")}

    def test_it_is_refused_until_it_is_upgraded(self):
        m, other, _ = self.serving(3, places=[self.old, {}, {}]).members
        member_id = self.id_of(m)
        m.terminate()
        damage_log(m)
        self.assertIn("Upgrade it", m.launch().wait_for_log(WAITS)["error"])
        m.kill()
        self.assertIn(member_id, self.listed(other))
        m.program = member.etcdd_binary()
        self.assert_repaired(m.launch(), member_id)

    def test_one_upgraded_member_is_needed_and_enough(self):
        m, other, _ = self.serving(3, places=[{}, self.old, self.old]).members
        member_id = self.id_of(m)
        m.terminate()
        damage_log(m)
        self.assert_stops(m, "No other member can replace this one")
        other.terminate()
        other.program = member.etcdd_binary()
        other.start()
        self.assert_repaired(m.launch(), member_id)

    def test_no_learner_is_allowed(self):
        m, other, _ = self.serving(3, "--max-learners", "0", places=[{}, {}, self.old]).members
        member_id = self.id_of(m)
        m.terminate()
        damage_log(m)
        self.assert_stops(m, "--max-learners 1")
        self.assertIn(member_id, self.listed(other))

    def test_it_has_made_a_copy_a_cluster_of_its_own(self):
        m = self.serving(3).members[0]
        m.terminate()
        copy = self.copy_of(m)
        m.start()
        copy.program = self.old["program"]
        copy.args.append("--force-new-cluster")
        copy.start().terminate()
        copy.args.pop()
        copy.program = m.program
        copy.start()

    def test_it_answers_at_the_address_of_another_member(self):
        m, old, _ = self.serving(3, places=[{}, self.old, {}]).members
        self.assert_starts_after_swap(m, old)


class BesideEtcdTest(RepairCase):

    def test_added_again(self):
        etcd = {"program": mixed_case.program(mixed_case.MixedCase.release)}
        m, other, _ = self.serving(3, places=[{}, etcd, etcd]).members
        member_id = self.id_of(m)
        m.terminate()
        self.remove(other, member_id)
        new_id = self.add(other, m.peer_url)
        self.assertEqual(self.id_of(m.start()), new_id)
        self.assertEqual(self.clients[m].value(b"k"), b"v")

    def test_without_and_with_authentication(self):
        etcd = {"program": mixed_case.program(mixed_case.MixedCase.release)}
        m, other, _ = self.serving(3, places=[{}, {}, etcd]).members
        member_id = self.id_of(m)
        m.terminate()
        damage_log(m)
        self.assert_repaired(m.launch(), member_id)

        client = self.clients[other]
        client.UserAdd(api.message("AuthUserAddRequest")(name="root", password="secret"))
        client.RoleAdd(api.message("AuthRoleAddRequest")(name="root"))
        client.UserGrantRole(api.message("AuthUserGrantRoleRequest")(user="root", role="root"))
        client.AuthEnable(api.message("AuthEnableRequest")())
        m.terminate()
        damage_log(m)
        self.assert_stops(m, "authentication is on")


if __name__ == "__main__":
    unittest.main()
