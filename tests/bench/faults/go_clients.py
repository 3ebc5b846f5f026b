"""Runs tests/bench/etcd37/clients, and copies its records into the journal."""

import json
import os
import subprocess
import threading

from scene import until


class GoClients:
    def __init__(self, scene, journal, program):
        self._journal = journal
        self._process = scene.spawn([program, *scene.endpoints], bufsize=1, text=True,
                                    env={**os.environ, "GOMAXPROCS": "1"},
                                    stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        reader = threading.Thread(target=self._read, daemon=True)
        reader.start()
        scene.addCleanup(reader.join)
        scene.addCleanup(self._process.kill)
        until("the Go clients start", lambda: journal.find("started"))

    def _read(self):
        for line in self._process.stdout:
            self._journal.records.append(json.loads(line))

    def stop_calls(self):
        self._process.stdin.write("\n")

    def await_calls(self):
        until("the calls of the Go clients end", lambda: self._journal.find("stopped"))
