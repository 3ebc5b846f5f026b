"""Takes one cluster and its clients through one accident. isolated.py starts this script."""

import itertools
import json
import os
import signal
import sys
import time
import traceback
import types
import unittest
from pathlib import Path

import api
import counts
import member
from accident import LEADER
from go_clients import GoClients
from journal import WATCHED_PREFIX, Journal
from patroni_client import PatroniClient
from python_clients import CALL_SECONDS, GatewayClients, GrpcClients
from rows import ROWS
from scene import Scene, eventually, require, until

# gRPC tries to connect again about 16 and 26 s after a failure. The repair lies between the two.
ACCIDENT_SECONDS = 18
RECOVERY_SECONDS = 10
LAST_EVENT_SECONDS = 6
# Between the starts of two puts, which are due every 0.2 s.
PAUSE_SECONDS_MAX = 0.7
# For `check`: ten seconds of calls, in which a client has connected to a restarted member.
CALLS_IN_A_ROW = {"go-all put": 50, "go-all get": 50}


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
        watches = self.journal.find("watch")
        until("calls succeed", lambda: self._in_a_row("go-all put", 0) >= 6)
        revision = self.scene.put_watched()
        until("the watches get events", lambda: not self._behind(watches, revision))
        self.scene.make_leader(self.leader)

    def _repair(self):
        self.accident.verify()
        self.keep_logs("accident")
        self.accident.repair()

    def _stored_revisions(self, last):
        """No watched key is written twice, so these are the events that each watch must get."""
        reply = self.scene.ask("Range", key=WATCHED_PREFIX, revision=last,
                               range_end=api.prefix_end(WATCHED_PREFIX))
        return sorted(pair.mod_revision for pair in reply.kvs)

    def _in_a_row(self, name, since, before=float("inf")):
        """How many of the last calls that began in this time have succeeded."""
        calls = [call for call in self.journal.find("call", name) if since < call["began"] < before]
        failure = max((call["began"] for call in calls if "error" in call), default=since)
        return sum(call["began"] > failure for call in calls)

    def measure(self):
        """All clients, on a fixed schedule."""
        scene, journal, job = self.scene, self.journal, self.job
        clients = [PatroniClient(scene, journal, job.template, self.logs),
                   GrpcClients(scene, journal), GatewayClients(scene, journal, job.balancer),
                   GoClients(scene, journal, job.clients)]
        self._warm_up()
        early = [record for record in journal.records if "error" in record]
        require(not early, f"nothing fails before the accident: {early[:1]}")
        self.accident.begin()
        began = self.accident.began
        time.sleep(max(0, began + ACCIDENT_SECONDS - time.time()))
        survived = scene.victim.alive()
        self._repair()
        repaired = time.time() - began
        require(repaired < ACCIDENT_SECONDS + 3, f"the repair is on time, not at {repaired:.0f} s")
        time.sleep(ACCIDENT_SECONDS + RECOVERY_SECONDS - repaired)
        stopped = time.time()
        for client in clients:
            client.stop_calls()
        last = self._await_streams()
        over = time.time()
        for client in clients:
            client.await_calls()
        leases = {lease.ID for lease in scene.ask("LeaseLeases").leases}
        starts = sorted(call["began"] for call in journal.find("call", "go-all put"))
        pause = round(max(b - a for a, b in itertools.pairwise(starts)), 2)
        require(pause < PAUSE_SECONDS_MAX, f"the CPUs suffice, but no put began for {pause} s")
        return {"counts": counts.count(journal, began, stopped, over, self._stored_revisions(last),
                                       leases),
                "began": began, "victim_ran": survived, "longest_pause": pause}

    def _await_streams(self):
        """Releases the locks, and writes a last event. Returns its revision."""
        journal = self.journal
        waiters = journal.find("waiter")
        for waiter in waiters:
            self.scene.ask("DeleteRange", key=waiter["holder"].encode())
        last = self.scene.put_watched()
        eventually(lambda: not self._behind(journal.find("watch"), last) and all(
            journal.of_stream(waiter, "locked") or journal.of_stream(waiter, "end")
            for waiter in waiters), LAST_EVENT_SECONDS)
        return last

    def check(self):
        """The Go clients only. It waits for each outcome, so a slow machine changes none."""
        GoClients(self.scene, self.journal, self.job.clients)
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
        return {"wrong": wrong + list(self._check_watches())}

    def _check_service(self):
        since = time.time()

        def failing():
            # A younger call may still hang.
            before = self.journal.records[-1]["at"] - CALL_SECONDS - 1
            return [name for name, wanted in CALLS_IN_A_ROW.items()
                    if self._in_a_row(name, since, before) < wanted]

        if not eventually(lambda: not failing(), member.PATIENCE_SECONDS):
            errors = {call["error"] for name in CALLS_IN_A_ROW
                      for call in self.journal.find("call", name)[-30:] if "error" in call}
            yield f"{failing()} keep failing: {errors}"
            return
        revision, watches = self.scene.put_watched(), self.journal.find("watch", "go-all watch")
        if not eventually(lambda: not self._behind(watches, revision), member.PATIENCE_SECONDS):
            yield "a watch with all endpoints is open and silent"

    def _check_watches(self):
        watches = [watch for watch in self.journal.find("watch") if "leader" not in watch["name"]]
        last = self.scene.put_watched()
        # gRPC's backoff grows with the length of the accident, up to 120 s.
        eventually(lambda: not self._behind(watches, last), 3 * member.PATIENCE_SECONDS)
        stored = self._stored_revisions(last)
        for watch in watches:
            if ends := self.journal.of_stream(watch, "end"):
                yield f"{watch['name']} has ended: {ends[0]['error']}"
            elif self.journal.revisions(watch)[:len(stored)] != stored:
                yield f"{watch['name']} did not get each event once"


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
