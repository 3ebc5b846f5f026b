"""PostgreSQL nodes under Patroni, which keeps the name of the primary in etcd (its etcd3 mode).

Everything is on loopback, under free ports and in temporary directories.
"""

import glob
import json
import os
import pwd
import re
import shutil
import signal
import subprocess
import tempfile
import time
import urllib.error
import urllib.request

import psycopg2

import member
import newer_patroni

# Seconds: a primary that is gone is replaced once its lease has run out.
LEASE_SECONDS = 10
PATIENCE_SECONDS = 90


def bin_dir():
    """Of the newest PostgreSQL that is installed."""
    found = glob.glob("/usr/lib/postgresql/*/bin/postgres")
    return os.path.dirname(max(found, key=lambda path: int(path.split("/")[4])))


def _user():
    """PostgreSQL refuses to run as root."""
    if os.getuid() != 0:
        return {}
    postgres = pwd.getpwnam("postgres")
    return {"user": postgres.pw_uid, "group": postgres.pw_gid, "extra_groups": []}


def give(folder):
    """Lets that user read and write what is in the folder."""
    if os.getuid() == 0:
        subprocess.run(["chown", "-R", "postgres:postgres", folder], check=True)


class Node:
    """One PostgreSQL and the Patroni that runs it. `store`: the section `etcd3` of its settings."""

    def __init__(self, name, store, scope, is_patroni_4=False):
        self.name = name
        self.scratch = tempfile.mkdtemp(prefix="etcdd-patroni-")
        self.programs, self.environment = "/usr/bin", None
        if is_patroni_4:  # a copy, because the user postgres may be unable to reach the checkout
            usr = shutil.copytree(newer_patroni.root() / "usr", f"{self.scratch}/usr", True)
            self.programs = f"{usr}/bin"
            self.environment = {**os.environ, "PYTHONPATH": f"{usr}/lib/python3/dist-packages"}
        self.port = member.free_port()
        self.rest_port = member.free_port()
        self.process = None
        self.settings = os.path.join(self.scratch, "patroni.yml")
        self.log_path = os.path.join(self.scratch, "patroni.log")
        with open(self.settings, "w", encoding="utf-8") as settings:
            json.dump(self._settings(store, scope), settings, indent=1)  # JSON is YAML as well.
        give(self.scratch)

    def _settings(self, store, scope):
        # A request may take a third of retry_timeout, which must suffice on a busy machine.
        timing = {"ttl": LEASE_SECONDS, "loop_wait": 1, "retry_timeout": 15}
        rest = f"127.0.0.1:{self.rest_port}"
        address = f"127.0.0.1:{self.port}"
        return {
            "scope": scope, "name": self.name, "etcd3": store,
            "restapi": {"listen": rest, "connect_address": rest},
            "bootstrap": {
                "dcs": {**timing, "postgresql": {"use_pg_rewind": True,
                                                 "parameters": {"wal_log_hints": "on"}}},
                "initdb": ["data-checksums", "no-sync", {"encoding": "UTF8"}, {"auth": "trust"}]},
            "postgresql": {
                "listen": address, "connect_address": address, "bin_dir": bin_dir(),
                "data_dir": os.path.join(self.scratch, "data"),
                "basebackup": {"checkpoint": "fast"},
                "pgpass": os.path.join(self.scratch, "pgpass"),
                "pg_hba": ["local all all trust", "host all all 127.0.0.1/32 trust",
                           "host replication all 127.0.0.1/32 trust"],
                "parameters": {"unix_socket_directories": self.scratch, "shared_buffers": "16MB",
                               "max_connections": 20, "fsync": "off"},
                "authentication": {"superuser": {"username": "postgres"},
                                   "replication": {"username": "replicator"}}}}

    # --- processes

    def start(self):
        with open(self.log_path, "ab") as log:
            self.process = subprocess.Popen(
                [f"{self.programs}/patroni", self.settings], cwd=self.scratch, env=self.environment,
                stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True, **_user())
        return self

    def reload(self, **store):
        """Changes the section `etcd3` of the settings, and has Patroni read them."""
        with open(self.settings, encoding="utf-8") as file:
            settings = json.load(file)
        settings["etcd3"].update(store)
        with open(self.settings, "w", encoding="utf-8") as file:
            json.dump(settings, file, indent=1)
        self.process.send_signal(signal.SIGHUP)

    def _postgres(self):
        """The process id of PostgreSQL; None when there is none."""
        try:
            with open(os.path.join(self.scratch, "data", "postmaster.pid"),
                      encoding="utf-8") as first:
                pid = int(first.readline())
            with open(f"/proc/{pid}/cmdline", "rb") as command:
                return pid if self.scratch.encode() in command.read() else None
        except (OSError, ValueError):
            return None

    def kill(self):
        """Both are gone at once, as when the machine loses its power."""
        postgres = self._postgres()
        self.process.kill()
        self.process.wait()
        if postgres is not None:
            os.kill(postgres, signal.SIGKILL)
            # Its children notice by themselves; until then they hold its shared memory.
            pattern = f"/proc/{postgres}"
            over = member.deadline(PATIENCE_SECONDS)
            while os.path.exists(pattern) and not over():
                time.sleep(0.05)

    def stop(self):
        if self.process is not None and self.process.poll() is None:
            self.process.terminate()
            try:
                self.process.wait(30)
            except subprocess.TimeoutExpired:
                self.kill()
        shutil.rmtree(self.scratch, ignore_errors=True)

    # --- what it says

    def log(self):
        with open(self.log_path, encoding="utf-8", errors="replace") as log:
            return log.read()

    def faults(self):
        """Patroni's own errors. PostgreSQL writes to the same file, with its process id before the
        level: a replica reports errors there until Patroni has made its replication slot."""
        return [line for line in self.log().splitlines()
                if re.search(r",\d{3} (ERROR|CRITICAL): |Traceback|^\w*Error", line)]

    def cycles_as_leader(self):
        """How often Patroni has renewed its lock and found nothing else to do."""
        return self.log().count("the leader with the lock")

    def state(self):
        """What Patroni's REST API says of this node; {} when it does not answer."""
        try:
            with urllib.request.urlopen(f"http://127.0.0.1:{self.rest_port}/patroni",
                                        timeout=5) as reply:
                return json.load(reply)
        except urllib.error.HTTPError as reply:
            return json.load(reply)
        except (OSError, ValueError):
            return {}

    def role(self):
        """master, replica, or None while it does not run."""
        state = self.state()
        role = state.get("role") if state.get("state") == "running" else None
        return "master" if role == "primary" else role  # as Patroni 4 calls it

    def sql(self, statement):
        """The rows of one statement, if it has any."""
        connection = psycopg2.connect(host="127.0.0.1", port=self.port, user="postgres",
                                      dbname="postgres", connect_timeout=5)
        try:
            connection.autocommit = True
            with connection.cursor() as cursor:
                cursor.execute(statement)
                return cursor.fetchall() if cursor.description else []
        finally:
            connection.close()

    def control(self, *arguments):
        """patronictl, which talks to etcd by itself; returns what it prints."""
        ended = subprocess.run([f"{self.programs}/patronictl", "-c", self.settings, *arguments],
                               capture_output=True, text=True, timeout=PATIENCE_SECONDS,
                               check=False, env=self.environment)
        if ended.returncode != 0:
            raise AssertionError(f"patronictl {arguments}: {ended.stdout}{ended.stderr}")
        return ended.stdout
