"""The selected conformance tests of Kubernetes, with etcd and with etcdd."""

import conformance_case
import member
import suite

# Kubernetes answers 500 to a request that a kill interrupts, and few of its tests try again.
ATTEMPTS_WITH_KILLS = 4


class ConformanceTest(conformance_case.ConformanceCase):
    maxDiff = None

    def check_without_faults(self, label, server):
        self.assertEqual(self.run_tests(label, server, suite.entries(suite.SELECTED)), {})

    def check_with_kills(self, label, server):
        """An interrupted test runs again on a new cluster: it may have left objects behind."""
        names = suite.entries(suite.SELECTED)
        for attempt in range(1, ATTEMPTS_WITH_KILLS + 1):
            bad = self.run_tests(f"{label}-kills-{attempt}", server, names, kills=True)
            if set(bad.values()) != {suite.INTERRUPTED}:
                break
            names = list(bad)
        self.assertEqual(bad, {})

    def test_etcd_without_faults(self):
        self.check_without_faults("etcd", conformance_case.etcd())

    def test_etcd_with_kills(self):
        self.check_with_kills("etcd", conformance_case.etcd())

    def test_etcdd_without_faults(self):
        self.check_without_faults("etcdd", member.etcdd_binary())

    def test_etcdd_with_kills(self):
        self.check_with_kills("etcdd", member.etcdd_binary())


if __name__ == "__main__":
    conformance_case.main()
