"""Under healthy load with rolling restarts, doctor reports nothing once each member is back."""

import argparse
import itertools
import pathlib
import secrets
import sys
import time
import unittest

import logins
import member
from application import Application
from doctor_case import DoctorCase
from http_pages import fetch

# Longer than a request's timeout, so that what a restart leaves behind would show.
SECONDS_BETWEEN_RESTARTS = 15


class QuietTest(DoctorCase):
    counts_stalls = True

    def test_the_moment_that_a_member_is_back(self):
        """Without a backup, doctor has no dry run to wait for."""
        members = self.started(3).members
        self.is_silent(members)
        for m in members * 3:
            m.terminate()
            time.sleep(1.3)  # the others dial less often by then
            m.start()
            self.until("it is back", lambda: fetch(m.port, "/readyz")[0] == 200)
            self.assertFalse(self.doctor(members)["conditions"])

    def test_rolling_restarts(self):
        share = self.other_disk()
        cluster = self.cluster(3, "--initial-cluster-state=auto", "--bcrypt-cost=4")
        members = cluster.members
        secret = pathlib.Path(members[0].scratch, "secret")
        secret.write_text(secrets.token_hex(32))
        for m in members:
            m.args += [f"--backup-url=file://{share}/store", f"--join-secret-file={secret}",
                       f"--audit-log-path={m.scratch}/audit",
                       f"--auth-token=jwt,priv-key={secret},sign-method=HS256,ttl=24h"]
        client = self.client(cluster.start().members[0])
        logins.turn_on(client, "alice")
        load = Application(members, logins.log_in(client, "root"), logins.log_in(client, "alice"),
                           options.writes_per_second)
        self.addCleanup(load.stop)
        root = ("--user", f"root:{logins.PASSWORD}")
        self.report_where(lambda report: report["restore"]["answer"] == "yes", members, *root)
        over, asked = member.deadline(options.seconds), 0
        for restarts, m in enumerate(itertools.cycle(members), 1):
            m.terminate()
            m.start()
            self.until("it is back", lambda: fetch(m.port, "/readyz")[0] == 200)
            next_restart = member.deadline(SECONDS_BETWEEN_RESTARTS)
            while not next_restart():
                asked += 1
                report = self.doctor(members[asked % 3:] + members[:asked % 3], *root)
                self.assertFalse(report["conditions"], f"after the restart of {m.name}")
                time.sleep(0.5)
            self.assertEqual((report["failures_tolerated"], report["rejoin"]["answer"],
                              report["restore"]["answer"]), (1, "yes", "yes"), report)
            if over():
                break
        load.check(self.until)
        print(f"\nno condition in {asked} reports and {restarts} restarts, at "
              f"{load.writer.rate():.0f} writes a second")


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seconds", type=int, default=600)
    parser.add_argument("--writes-per-second", type=int, default=1000)
    options, rest = parser.parse_known_args()
    unittest.main(argv=sys.argv[:1] + rest)
