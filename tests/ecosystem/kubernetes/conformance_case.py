"""Runs conformance tests on a new control plane over three new members."""

import contextlib
import itertools
import pathlib
import shutil
import signal
import subprocess
import sys
import time

import case
import idle_nodes
import kube
import mixed_case
import own_network
import polling
import suite

ETCD_RELEASE = "3.7.4"
_RESULTS = pathlib.Path(__file__).resolve().parents[3] / "build" / "kubernetes"
_PROGRAMS = ("kube-apiserver", "kube-controller-manager", "kube-scheduler", "kubectl", "e2e.test",
             "ginkgo")
# The API server refuses to publish a loopback address as the endpoint of its service.
_API_SERVER_IP = "192.0.2.1"
_SECONDS_DOWN = 3
_SECONDS_BETWEEN_KILLS = 7


def etcd():
    return mixed_case.program(ETCD_RELEASE)


class ConformanceCase(case.ProcessesTest):
    def run_tests(self, label, server, names, kills=False):
        """Returns the state of each test that did not pass. The logs stay in build/kubernetes."""
        folder = _RESULTS / label
        shutil.rmtree(folder, ignore_errors=True)
        folder.mkdir(parents=True)
        with (self.started(3, places=[{"program": server}] * 3) as cluster,
              self._control_plane(cluster, folder) as plane):
            began = time.monotonic()
            with suite.Run(names, plane.kubeconfig, folder) as run:
                faults = self._kill_in_turn(cluster, run) if kills else "no kills"
                bad = run.not_passed()
            self.same_hashes(cluster.members)
        print(f"\n{label}: {len(names) - len(bad)} of {len(names)} passed in "
              f"{time.monotonic() - began:.0f} s; {faults}; see {run.log}")
        for name, state in bad.items():
            print(f"  {state}: {name}")
        sys.stdout.flush()
        return bad

    @contextlib.contextmanager
    def _control_plane(self, cluster, folder):
        subprocess.run(["ip", "address", "replace", _API_SERVER_IP, "dev", "lo"], check=True)
        endpoints = ",".join(f"http://{each.endpoint}" for each in cluster.members)
        plane = kube.ControlPlane(folder, endpoints, _API_SERVER_IP)
        try:
            # One test waits until a compaction has made its continue token invalid.
            plane.launch_api_server("--endpoint-reconciler-type=lease",
                                    "--etcd-compaction-interval=1m")
            self._await_page(plane, "/readyz")
            plane.launch_controllers("*,-node-lifecycle-controller")
            plane.launch_scheduler()
            self._await_page(plane, "/api/v1/namespaces/default/serviceaccounts/default")
            with idle_nodes.IdleNodes(plane, 2):
                yield plane
        finally:
            plane.stop()

    def _await_page(self, plane, path):
        polling.until(path, lambda: plane.request("GET", path), 300,
                      holds=lambda reply: reply[0] == 200, pause_seconds=0.5)

    def _kill_in_turn(self, cluster, run):
        """Goes on until the run ends. Returns a summary."""
        kills = leaders = 0
        for victim in itertools.cycle(cluster.members):
            if run.ends_within(_SECONDS_BETWEEN_KILLS):
                break
            leaders += victim is self.leader_of(cluster)
            self.assertTrue(victim.alive(), f"{victim.name} has ended by itself")
            victim.kill()
            kills += 1
            self.leader_of(cluster)
            run.ends_within(_SECONDS_DOWN)
            victim.start()
        return f"{kills} kills, {leaders} of the leader"


def main():
    """Builds the programs, and then leaves the network: some tests connect to service addresses."""
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    etcd()
    for name in _PROGRAMS:
        kube.program(name)
    own_network.main()
