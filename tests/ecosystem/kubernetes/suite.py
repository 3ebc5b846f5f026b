"""Kubernetes' own test program: which conformance tests it has, and how each one ended."""

import contextlib
import os
import pathlib
import re
import signal
import subprocess
from xml.etree import ElementTree

import kube

_DATA = pathlib.Path(__file__).resolve().parent / "testdata"
SELECTED = _DATA / "selected.txt"
NEED_KUBELET = _DATA / "need_kubelet.txt"
# Most tests wait for a controller, and two of them for five minutes.
_PROCESSES = 16
# The state of a test that has failed with an error of a lost member or leader.
INTERRUPTED = "interrupted"
_LOST_MEMBER = re.compile("rpc error: code = Unavailable|etcdserver: (request timed out|"
                          "leader changed|no leader)")


def entries(path):
    """The lines of a file in testdata, without its comments."""
    lines = path.read_text("utf-8").splitlines()
    return [line for line in lines if line and not line.startswith("#")]


def conformance_tests():
    listed = subprocess.check_output([kube.program("e2e.test"), "--list-tests"], text=True)
    return sorted(re.findall(r"\.go:\d+: (.*\[Conformance\].*)", listed))


def _state(test):
    failure = test.find("failure")
    if failure is not None and _LOST_MEMBER.search(failure.text or ""):
        return INTERRUPTED
    return test.get("status")


class Run:
    """Starts these tests. Their output and their report go into `folder`."""

    def __init__(self, names, kubeconfig, folder):
        self._names = names
        self._report = folder / "junit_01.xml"
        self.log = folder / "tests.log"
        command = [
            kube.program("ginkgo"), f"--procs={_PROCESSES}", "--timeout=40m", "--no-color", "-v",
            "--silence-skips", "--label-filter=Conformance",
            *(f"--focus={re.escape(name)}$" for name in names), kube.program("e2e.test"), "--",
            f"--kubeconfig={kubeconfig}", f"--kubectl-path={kube.program('kubectl')}",
            "--provider=skeleton", f"--report-dir={folder}", f"--e2e-output-dir={folder}",
            # A dump would ask kubelets.
            "--disable-log-dump", "--dump-logs-on-failure=false"]
        with self.log.open("wb") as log:
            self._process = subprocess.Popen(
                command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, process_group=0,
                env={**os.environ, "KUBECACHEDIR": str(folder / "kubectl-cache")})

    def ends_within(self, seconds):
        with contextlib.suppress(subprocess.TimeoutExpired):
            self._process.wait(seconds)
        return self._process.returncode is not None

    def not_passed(self):
        """Waits for the end. Returns {name: "failed", "skipped", "missing" or the like}."""
        code = self._process.wait()
        if not self._report.exists():
            # Another attempt could hide a wrong answer that the report would have named.
            print("\na test process has crashed and left no report, so no test counts as passed")
            return dict.fromkeys(self._names, "crashed")
        states = {test.get("name").removeprefix("[It] "): _state(test)
                  for test in ElementTree.parse(self._report).iter("testcase")}
        bad = {name: states.get(name, "missing") for name in self._names
               if states.get(name) != "passed"}
        assert bad or code == 0, f"the suite failed outside its tests; see {self.log}"
        return bad

    def __enter__(self):
        return self

    def __exit__(self, *_):
        if self._process.poll() is None:
            os.killpg(self._process.pid, signal.SIGKILL)
            self._process.wait()
