"""Takes one cluster and its clients through one accident. isolated.py starts this script."""

import itertools
import json
import os
import signal
import statistics
import sys
import time
import traceback
import types
import unittest
from pathlib import Path

import counts
import kubernetes_clients
import member
import plan
from accident import LEADER
from go_clients import GoClients
from grpc_proxies import GrpcProxies
from journal import WATCHED_PREFIX, Journal
from patroni_client import PatroniClient
from python_clients import ApisixStarts, GatewayClients, GrpcClients, ProxiedGrpcClients
from rows import ROWS
from scene import Scene, eventually, require, until
from stored import Stored

WARM_UP_SECONDS = 2
# Longer than kubeadm's interval between progress notifications.
KUBERNETES_WARM_UP_SECONDS = 7
# Longer than the backoff of etcd's proxy, so that the accident hits the same calls of both servers.
PROXY_WARM_UP_SECONDS = 10
RECOVERY_SECONDS = 10
LAST_EVENT_SECONDS = 6
# gRPC multiplies its backoff by 1.6, so a client may return this share of the outage after its end.
BACKOFF_SHARE = 0.6
# By so much a call may begin later than it is due after the one before it.
LAG_SECONDS_MAX = 0.5
# For `check`: ten seconds of calls, in which a client has connected to a restarted member.
CALLS_IN_A_ROW = {"go-all put": 50, "go-all get": 50}
CHECK_DEADLINE_SECONDS = 5


class Run:
    def __init__(self, job):
        self.job = job
        self.logs = Path(job.logs)
        self.journal = Journal()
        self.scene = Scene(job.program, ROWS[job.row].peer_scheme)
        self.accident = ROWS[job.row](self.scene)
        self.leader = self.scene.members[0 if job.row.endswith("/" + LEADER) else 1]

    def start(self):
        self.accident.configure()
        if self.job.mode == "measure_kubernetes":
            for m in self.scene.members:
                m.args[:0] = kubernetes_clients.MEMBER_FLAGS
        self.scene.start()
        self.scene.make_leader(self.leader)
        self.accident.prepare()

    def keep_logs(self, stage):
        for m in self.scene.members:
            if m.process:
                (self.logs / f"{m.name}-{stage}.log").write_text(m.log_text())

    def _behind(self, watches, revision):
        """Those that are open, and lack this revision."""
        return [watch for watch in watches if revision not in self.journal.revisions(watch)
                and not self.journal.of_stream(watch, "end")]

    def _warm_up(self):
        watches = [watch for watch in self.journal.find("watch")
                   if watch["prefix"] == WATCHED_PREFIX.decode()]
        until("calls succeed", lambda: self._in_a_row("go-all put", 0) >= 6)
        revision = self.scene.put_watched()
        until("the watches get events", lambda: not self._behind(watches, revision))
        self.scene.make_leader(self.leader)

    def _repair(self):
        self.accident.verify()
        self.keep_logs("accident")
        self.accident.repair()

    def _in_a_row(self, name, since, before=float("inf")):
        """How many of the last calls that began in this time have succeeded."""
        calls = [call for call in self.journal.find("call", name) if since < call["began"] < before]
        failure = max((call["began"] for call in calls if "error" in call), default=since)
        return sum(call["began"] > failure for call in calls)

    def measure(self):
        """The clients of the store itself."""
        job, drawn = self.job, plan.draw(self.job.seed, self.accident.seconds)
        common = self.scene, self.journal, drawn
        clients = [PatroniClient(*common, job.template, job.patroni_timing, self.logs),
                   GrpcClients(*common), GatewayClients(*common, job.balancer),
                   ApisixStarts(*common), GoClients(*common, job.clients, quiet_watches=True)]
        due = self.journal.find("started")[0]["at"] + WARM_UP_SECONDS + drawn.phase
        self._warm_up()
        return self._measure(clients, drawn, due, "go-all put", self._wake_streams)

    def measure_proxy(self):
        """The gRPC clients, behind the proxies of the same server."""
        drawn = plan.draw(self.job.seed, self.accident.seconds)
        common = self.scene, self.journal, drawn
        proxies = GrpcProxies(self.scene, self.logs)
        clients = [GoClients(*common, self.job.clients, quiet_watches=True, proxies=proxies),
                   ProxiedGrpcClients(*common, proxies.python)]
        due = self.journal.find("started")[0]["at"] + PROXY_WARM_UP_SECONDS + drawn.phase
        proxies.connect_to_others()
        self._warm_up()
        return self._measure(clients, drawn, due, "go-all put", self._wake_streams)

    def measure_kubernetes(self):
        """Two control planes, of which one has only the victim."""
        scene, drawn = self.scene, plan.draw(self.job.seed, self.accident.seconds)
        clients = [kubernetes_clients.KubernetesClients(scene, self.journal, drawn, name, endpoints,
                                                        self.job.kubernetes, self.logs)
                   for name, endpoints in (("kube-all", scene.endpoints),
                                           ("kube-one", scene.endpoints[:1]))]
        for client in clients:
            client.start_manager()
        for client in clients:
            client.open_watches()
        scene.make_leader(self.leader)
        # Kubernetes compacts old revisions only, which every watch cache has passed.
        old = scene.put_watched()
        for client in clients:
            client.start_calls()
        since = time.time()

        def is_calm():
            """The first requests are slow while the controller managers still start."""
            troubles = [call["at"] for call in self.journal.find("call") if counts.is_slow(call)]
            return time.time() - max([since, *troubles]) > KUBERNETES_WARM_UP_SECONDS
        until("the API servers answer in time", is_calm, 3 * member.PATIENCE_SECONDS)
        due = time.time() + drawn.phase
        scene.ask("Compact", revision=old)
        scene.make_leader(self.leader)
        return self._measure(clients, drawn, due, "kube-all create", lambda: None)

    def _measure(self, clients, drawn, due, steady_call, wake_streams):
        """The accident begins at `due`. `steady_call` names the most frequent kind of call."""
        scene, journal = self.scene, self.journal
        warm = time.time()
        time.sleep(max(0, due - warm))
        early = [record for record in journal.records if "error" in record
                 and (record["what"] == "end" or record["at"] > warm - WARM_UP_SECONDS)]
        require(not early, f"nothing fails before the accident: {early[:1]}")
        self.accident.begin()
        began = self.accident.began
        seconds = self.accident.prelude_seconds + drawn.seconds
        time.sleep(max(0, began + seconds - time.time()))
        survived = scene.victim.alive()
        self._repair()
        repaired = time.time() - began
        require(repaired < seconds + 3, f"the repair is on time, not at {repaired:.0f} s")
        time.sleep(seconds + RECOVERY_SECONDS - repaired)
        stopped = time.time()
        for client in clients:
            client.stop_calls()
        wake_streams()
        watched = Stored(scene)
        self._await_outcomes(clients, watched, LAST_EVENT_SECONDS + BACKOFF_SHARE * drawn.seconds)
        over = time.time()
        for client in clients:
            client.give_up_calls()
        leases = {lease.ID for lease in scene.ask("LeaseLeases").leases}
        starts = sorted(call["began"] for call in journal.find("call", steady_call))
        pauses = [b - a for a, b in itertools.pairwise(starts) if b > began]
        lag = round(max(pauses) - statistics.median(pauses), 2)
        require(lag < LAG_SECONDS_MAX, f"the CPUs suffice, but a call began {lag} s late")
        return {"counts": counts.count(journal, began, stopped, over, watched=watched,
                                       stored=Stored(scene), leases=leases),
                "began": began, "seconds": drawn.seconds, "repaired": round(repaired, 1),
                "victim_ran": survived, "lag": lag}

    def _wake_streams(self):
        """Releases the locks, and writes a last event for each watch."""
        for waiter in self.journal.find("waiter"):
            self.scene.ask("DeleteRange", key=waiter["holder"].encode())
        for prefix in {watch["prefix"] for watch in self.journal.find("watch")}:
            self.scene.put_watched(prefix.encode())

    def _await_outcomes(self, clients, watched, seconds):
        journal = self.journal
        last_events = [(watch, revision) for watch in journal.find("watch")
                       for revision in watched.events(watch)[-1:]]

        def waits(waiter):
            return not journal.of_stream(waiter, "locked") and not journal.of_stream(waiter, "end")

        def all_known():
            return not (any(client.has_calls() for client in clients) or
                        any(self._behind([watch], revision) for watch, revision in last_events) or
                        any(map(waits, journal.find("waiter"))))
        eventually(all_known, seconds)

    def check(self):
        """The Go clients only. It waits for each outcome, so a slow machine changes none."""
        fixed = plan.Plan(seed=0, seconds=0, phase=0, deadlines=(CHECK_DEADLINE_SECONDS,))
        GoClients(self.scene, self.journal, fixed, self.job.clients, quiet_watches=False)
        self._warm_up()
        self.accident.begin()
        self.accident.verify()
        if self.accident.breaks_one_member:
            wrong = list(self._check_service())
        else:
            wrong, since = [], time.time()
            until("the clients have tried for a while", lambda: sum(
                call["began"] > since for call in self.journal.find("call", "go-all put"))
                >= CALLS_IN_A_ROW["go-all put"])
        self._repair()
        return {"wrong": wrong + list(self._check_watches()) + list(self._check_effects())}

    def _check_service(self):
        since = time.time()

        def failing():
            # A younger call may still hang.
            before = self.journal.records[-1]["at"] - CHECK_DEADLINE_SECONDS - 1
            return [name for name, wanted in CALLS_IN_A_ROW.items()
                    if self._in_a_row(name, since, before) < wanted]

        if not eventually(lambda: not failing(), member.PATIENCE_SECONDS):
            errors = {call["error"] for name in CALLS_IN_A_ROW
                      for call in self.journal.find("call", name)[-30:] if "error" in call}
            yield f"{failing()} keep failing: {errors}"
            return
        if self.job.watches_may_wait:
            return
        revision, watches = self.scene.put_watched(), self.journal.find("watch", "go-all watch")
        if not eventually(lambda: not self._behind(watches, revision), member.PATIENCE_SECONDS):
            yield "a watch with all endpoints is open and silent"

    def _check_watches(self):
        watches = [watch for watch in self.journal.find("watch") if "leader" not in watch["name"]]
        last = self.scene.put_watched()
        # gRPC's backoff grows with the length of the accident, up to 120 s.
        eventually(lambda: not self._behind(watches, last), 3 * member.PATIENCE_SECONDS)
        stored = Stored(self.scene)
        for watch in watches:
            wanted = [revision for revision in stored.events(watch) if revision <= last]
            if ends := self.journal.of_stream(watch, "end"):
                yield f"{watch['name']} has ended: {ends[0]['error']}"
            elif self.journal.revisions(watch)[:len(wanted)] != wanted:
                yield f"{watch['name']} did not get each event once"

    def _check_effects(self):
        calls = self.journal.find("call")
        if any((effects := counts.effects(calls, Stored(self.scene))).values()):
            yield f"writes did not take effect once: {effects}"


def main():
    signal.signal(signal.SIGALRM, signal.default_int_handler)
    job = types.SimpleNamespace(**json.loads(sys.argv[1]))
    signal.alarm(job.seconds_max)
    run = Run(job)
    try:
        run.start()
        result = getattr(run, job.mode)()
    except unittest.SkipTest as reason:
        result = {"setup_failure": str(reason), "skipped": True}
    except (Exception, KeyboardInterrupt) as error:
        traceback.print_exc()
        result = {"setup_failure": f"{type(error).__name__}: {error}"[:500]}
    run.keep_logs("end")
    (run.logs / "journal.jsonl").write_text("\n".join(map(json.dumps, run.journal.records)))
    run.scene.doCleanups()
    print(json.dumps(result), flush=True)
    os._exit(0)  # threads still wait in their streams


if __name__ == "__main__":
    main()
