"""Repairs of a log beside members of etcd and of etcdd 6f185a9."""

import lzma
import os
import tempfile
import unittest

import api
import member
import mixed_case
from released_test import PROGRAMS
from repair_case import WAITS, RepairCase, damage_log

_FIRST_RELEASE = [packed for packed in PROGRAMS if packed.parent.name == "6f185a9"]


@unittest.skipUnless(_FIRST_RELEASE, "no program of 6f185a9 for this system")
class BesideTheFirstReleaseTest(RepairCase):

    @classmethod
    def setUpClass(cls):
        scratch = tempfile.TemporaryDirectory(prefix="etcdd-e2e-")
        cls.addClassCleanup(scratch.cleanup)
        program = os.path.join(scratch.name, "etcdd")
        with lzma.open(_FIRST_RELEASE[0]) as source, open(program, "wb") as target:
            target.write(source.read())
        os.chmod(program, 0o755)
        cls.old = {"program": program}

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


class BesideEtcdTest(RepairCase):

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
