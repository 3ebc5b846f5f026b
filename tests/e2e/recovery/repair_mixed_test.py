"""Repairs of a log beside members of etcd."""

import unittest

import api
import mixed_case
from repair_case import RepairCase, damage_log


class BesideEtcdTest(RepairCase):

    def setUp(self):
        self.etcd = {"program": mixed_case.program(mixed_case.MixedCase.release)}

    def test_etcd_cannot_replace_a_member(self):
        m = self.serving(3, places=[{}, self.etcd, self.etcd]).members[0]
        m.terminate()
        damage_log(m)
        self.assert_stops(m, "No other member can replace this one")

    def test_etcd_answers_at_the_address_of_another_member(self):
        m, other, _ = self.serving(3, places=[{}, self.etcd, {}]).members
        self.assert_starts_after_swap(m, other)

    def test_added_again(self):
        m, other, _ = self.serving(3, places=[{}, self.etcd, self.etcd]).members
        member_id = self.id_of(m)
        m.terminate()
        self.remove(other, member_id)
        new_id = self.add(other, m.peer_url)
        self.assertEqual(self.id_of(m.start()), new_id)
        self.assertEqual(self.clients[m].value(b"k"), b"v")

    def test_without_and_with_authentication(self):
        m, other, _ = self.serving(3, places=[{}, {}, self.etcd]).members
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
