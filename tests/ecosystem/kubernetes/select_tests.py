"""Rewrites testdata/selected.txt with the conformance tests that pass with etcd."""

import re

import conformance_case
import kube
import suite


class Selection(conformance_case.ConformanceCase):
    def test_select(self):
        known = suite.conformance_tests()
        ruled_out = set()
        for pattern in suite.entries(suite.NEED_KUBELET):
            matches = {name for name in known if re.search(pattern, name)}
            self.assertTrue(matches, f"{suite.NEED_KUBELET}: no test matches {pattern}")
            ruled_out |= matches
        tried = [name for name in known if name not in ruled_out]
        bad = self.run_tests("selection", conformance_case.etcd(), tried)
        passed = [name for name in tried if name not in bad]
        self.assertTrue(passed, "no test has passed")
        lines = [
            f"# Written by select_tests.py. Kubernetes {kube.VERSION} has {len(known)} conformance "
            f"tests, and {suite.NEED_KUBELET.name} rules out {len(ruled_out)}.",
            f"# These {len(passed)} of the other {len(tried)} pass with etcd "
            f"{conformance_case.ETCD_RELEASE}.",
            *passed, *(f"# {state} with etcd: {name}" for name, state in bad.items())]
        suite.SELECTED.write_text("\n".join(lines) + "\n", "utf-8")


if __name__ == "__main__":
    conformance_case.main()
