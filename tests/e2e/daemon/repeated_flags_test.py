"""Flags that are given twice mean the same as in etcd 3.7, for each type of flag that etcd has."""

import re
import unittest

import case
import member
import mixed_case
from http_pages import fetch

_FIELDS = ("name", "snapshot-count", "pre-vote", "max-concurrent-streams", "quota-backend-bytes",
           "corrupt-check-time-interval", "initial-cluster-state", "advertise-client-urls", "cors",
           "host-whitelist")
_A, _B = "http://127.0.0.1:1", "http://127.0.0.1:2"
# Each row is one start: a flag, and its values in order.
_STARTS = (
    {"name": ("a", "b"), "snapshot-count": ("7", "8"), "pre-vote": ("true", "false"),
     "max-concurrent-streams": ("70", "80"), "quota-backend-bytes": ("7000000", "8000000"),
     "corrupt-check-time": ("1h", "2h"), "initial-cluster-state": ("existing", "new"),
     "host-whitelist": ("a,b", "127.0.0.1"), "advertise-client-urls": (_A, _B), "cors": (_A, _B),
     "feature-gates": ("InitialCorruptCheck=true", "CompactHashCheck=true")},
    {"advertise-client-urls": (f"{_A},{_B}", _B), "cors": (f"{_A},{_B}", _A),
     "feature-gates": ("InitialCorruptCheck=true,CompactHashCheck=1", "CompactHashCheck=0", "")},
    {"advertise-client-urls": (_A, ""), "cors": ("*", _A),
     "feature-gates": ("AllBeta=false", "AllBeta=true", "FastLeaseKeepAlive=true")},
    {"feature-gates": ("CompactHashCheck=true", "AllAlpha=false", "AllAlpha=true")},
)


class RepeatedFlagsTest(case.MemberTest):
    def settings(self, program, flags):
        with self.member(*flags, program=program).start() as m:
            line = m.wait_for_log("starting an etcd server")
            # Testcontainers waits for this line.
            self.assertEqual(m.wait_for_log("grpc service status changed")["status"], "SERVING")
            gates = re.findall(r'feature_enabled\{name="(?!All|WriteWindow)(\w+)",\S+ (\d)',
                               fetch(m.port, "/metrics")[2])
            self.assertTrue(gates)
            return {field: line[field] for field in _FIELDS}, dict(gates)

    def test_as_in_etcd(self):
        self.maxDiff = None
        for start in _STARTS:
            flags = [f"--advertise-client-urls={_A}", "--quota-backend-bytes=9000000"]
            flags += [f"--{flag}={value}" for flag, values in start.items() for value in values]
            with self.subTest(flags=flags):
                self.assertEqual(self.settings(member.etcdd_binary(), flags),
                                 self.settings(mixed_case.program("3.7.4"), flags))


if __name__ == "__main__":
    unittest.main()
