#!/usr/bin/env python3
"""The start of a member in a container: a root password from the environment, probes while it
converts or repairs its data, and flags that are refused."""

import collections
import http.client
import json
import os
import pathlib
import threading
import unittest

import grpc

import api
import logins
import member
from auto_case import (AUTO, AutoCase, file_of, give_secret, kill, launch, side_by_side, url_of,
                       wipe, with_metrics_url)
from faulty_disk import FaultyDisk
from repair_case import damage_log

PASSWORD = logins.PASSWORD
NO_USER = "etcdserver: user name is empty"
SERVED = "served"


def damage_storage(m):
    for manifest in pathlib.Path(m.backend_dir()).glob("MANIFEST-*"):
        manifest.write_bytes(b"x" * manifest.stat().st_size)


class Stranger:
    """Reads without a login as fast as it can, over gRPC and as JSON, and counts the outcomes. Its
    reads are serializable, so a member needs no leader to serve them."""

    def __init__(self, m):
        self._member = m
        self._over = threading.Event()
        self.outcomes = {read: collections.Counter() for read in (self._by_grpc, self._as_json)}
        self._threads = [threading.Thread(target=self._repeat, args=(read,), daemon=True)
                         for read in self.outcomes]
        for thread in self._threads:
            thread.start()

    def _by_grpc(self):
        with api.Client(self._member.endpoint, 5) as client:
            try:
                client.get(b"k", serializable=True)
                return SERVED
            except grpc.RpcError as error:
                return error.details()

    def _as_json(self):
        connection = http.client.HTTPConnection(self._member.endpoint, timeout=5)
        try:
            connection.request("POST", "/v3/kv/range", '{"key": "aw==", "serializable": true}')
            response = connection.getresponse()
            if response.status == 200:
                return SERVED
            return NO_USER if NO_USER in response.read().decode() else response.status
        except (OSError, http.client.HTTPException) as error:
            return str(error)
        finally:
            connection.close()

    def _repeat(self, read):
        while not self._over.wait(0.005):
            self.outcomes[read][read()] += 1

    def always_met(self, outcome):
        """Whether each kind of read has had this outcome."""
        return all(counts[outcome] for counts in self.outcomes.values())

    def times_served(self):
        return sum(counts[SERVED] for counts in self.outcomes.values())

    def stop(self):
        self._over.set()
        for thread in self._threads:
            thread.join()


class RootPasswordTest(AutoCase):
    def stranger(self, m):
        made = Stranger(m)
        self.addCleanup(made.stop)
        return made

    def assert_starts_closed(self, *members):
        strangers = [self.stranger(m) for m in members]
        launch(*members)
        for stranger in strangers:
            self.eventually("refusals for want of a login", lambda: stranger.always_met(NO_USER))
            stranger.stop()
            self.assertEqual(stranger.times_served(), 0)
        for m in members:
            self.await_ready(m)
            self.login = None
            self.login = self.ask(m, lambda client: logins.log_in(client, "root"))
            self.ask(m, lambda client: client.put(b"k", b"v"))
            self.assertFalse(PASSWORD in m.log_text(), m.log_text())

    def test_no_request_is_served_before_authentication_is_on(self):
        m = self.member("--log-level", "debug")
        m.environment["ETCD_ROOT_PASSWORD"] = PASSWORD
        self.assert_starts_closed(m)

    def test_a_store_that_was_open_is_closed_and_a_later_password_changes_nothing(self):
        m = self.member().start()
        stranger = self.stranger(m)
        self.eventually("reads of the open store", lambda: stranger.always_met(SERVED))
        stranger.stop()
        for password in PASSWORD, "another":
            m.terminate()
            m.environment["ETCD_ROOT_PASSWORD"] = password
            self.assert_starts_closed(m)

    def test_three_members_start_at_once_and_a_wiped_one_returns_closed(self):
        members = self.planned(3)
        give_secret(*members)
        for m in members:
            m.environment["ETCD_ROOT_PASSWORD_FILE"] = file_of(m, "password", PASSWORD + "\n")
        self.assert_starts_closed(*members)
        wipe(members[1])
        self.assert_starts_closed(members[1])
        self.assert_whole(members)

    def test_the_file_wins_over_the_variable(self):
        m = self.member()
        m.environment = {"ETCD_ROOT_PASSWORD": "another",
                         "ETCD_ROOT_PASSWORD_FILE": file_of(m, "password", PASSWORD)}
        self.assert_starts_closed(m)

    def test_both_count_beside_a_configuration_file(self):
        for variable in "ETCD_ROOT_PASSWORD", "ETCD_ROOT_PASSWORD_FILE":
            m = self.member()
            m.args += ["--config-file", file_of(m, "etcd.yaml", json.dumps({
                "data-dir": m.data_dir, "listen-client-urls": url_of(m),
                "advertise-client-urls": url_of(m),
                "listen-peer-urls": f"http://127.0.0.1:{m.peer_port}"}))]
            in_file = variable.endswith("_FILE")
            m.environment[variable] = file_of(m, "password", PASSWORD) if in_file else PASSWORD
            self.assert_starts_closed(m)


class ProbesTest(AutoCase):
    def test_a_member_is_alive_while_it_takes_over_the_data_of_etcd(self):
        m = self.member("--take-over-etcd-data")
        metrics = with_metrics_url(m)
        disk = FaultyDisk(m)
        with member.StockEtcd(data_dir=m.data_dir) as etcd:
            self.ask(etcd.start(), lambda client: client.put(b"k", b"v"))
            etcd.terminate()
        with disk.stall("sync *etcdd.db*") as hung:
            disk.launch(None)
            self.eventually("a conversion that hangs", hung)
            for url in url_of(m), metrics:
                self.assert_waits(m, "converts the data of etcd", url)
            self.await_doctor_waits(m)
        self.await_ready(m)
        self.assertEqual(self.ask(m, lambda client: client.value(b"k")), b"v")

    def assert_alive_during_repair(self, damage, reason, state):
        """The repair cannot end while the other members are down."""
        m, *others = members = self.planned(3, state=state)
        m.args += ["--snapshot-count", "5"]
        metrics = with_metrics_url(m)
        self.found(members)
        for _ in range(12):
            self.ask(m, lambda client: client.put(b"k", b"v"))
        m.terminate()
        kill(*others)
        damage(m)
        m.launch()
        for url in url_of(m), metrics:
            self.assert_waits(m, reason, url)
        self.await_doctor_waits(m)
        launch(*others)
        self.assert_whole(members)

    def test_a_member_is_alive_while_it_repairs_its_log(self):
        self.assert_alive_during_repair(damage_log, "repairs its log", "auto")

    def test_a_member_is_alive_while_it_repairs_its_storage(self):
        self.assert_alive_during_repair(damage_storage, "storage", "auto")

    def test_a_member_without_auto_is_alive_while_it_repairs_its_log(self):
        self.assert_alive_during_repair(damage_log, "repairs its log", "new")

    def test_members_that_all_repair_do_not_quote_each_other_s_reasons(self):
        members = self.planned(3)
        self.found(members)
        for m in members * 4:
            self.ask(m, lambda client: client.put(b"k", b"v"))
        for m in members:
            m.terminate()
            damage_log(m)
        launch(*members)
        for m in members:
            self.assert_waits(m, "it repairs its log; ", url_of(m))


class RefusalsTest(AutoCase):
    def assert_refused(self, text, *args, **variables):
        m = self.member(*args)
        m.environment = variables
        self.assertNotEqual(m.run_to_end(), 0)
        self.assertIn(text, m.log_text())
        self.assertFalse(os.path.exists(m.wal_dir()))
        return m.log_text()

    def test_flags(self):
        files = self.member()
        nobody = f"http://127.0.0.1:{member.free_port()}"
        restore = "--backup-restore-if-empty"
        self.assert_refused("auto", "--initial-cluster-state", "automatic")
        self.assert_refused("16", *AUTO, "--join-secret-file", file_of(files, "short", "x" * 15))
        self.assert_refused("--join-secret-file: open", *AUTO,
                            "--join-secret-file", f"{files.scratch}/missing")
        self.assert_refused(f"{restore} needs", *AUTO, restore)
        self.assert_refused(f"{restore} needs", restore, "--backup-url", f"file://{files.scratch}")
        self.assert_refused("--standby needs", "--standby")
        self.assert_refused("not discovery", *AUTO, "--discovery-token", "t",
                            "--discovery-endpoints", nobody)
        self.assert_refused("couldn't find local name", *AUTO, "--initial-cluster", f"x={nobody}")

    def test_root_passwords(self):
        files = self.member()
        for path in (f"{files.scratch}/missing", file_of(files, "empty", ""),
                     file_of(files, "blank", "\n")):
            self.assert_refused("ETCD_ROOT_PASSWORD_FILE", ETCD_ROOT_PASSWORD_FILE=path,
                                ETCD_ROOT_PASSWORD=PASSWORD)
        long = (PASSWORD * 3)[:73]
        self.assertNotIn(PASSWORD, self.assert_refused("72 bytes", ETCD_ROOT_PASSWORD=long))


def load_tests(loader, *_):
    return side_by_side(loader, ProbesTest, RootPasswordTest, RefusalsTest)


if __name__ == "__main__":
    unittest.main()
