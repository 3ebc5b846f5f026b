"""Runs tests/bench/etcd37/clients, and copies its records into the journal."""

import json
import os
import subprocess
import threading

from scene import until


class GoClients:
    def __init__(self, scene, journal, plan, program, quiet_watches, proxies=None):
        self._journal = journal
        options = {"seed": plan.seed, "deadlines": plan.deadlines, "quiet_watches": quiet_watches,
                   "proxied": bool(proxies)}
        endpoints = [proxies.one, *proxies.go] if proxies else scene.endpoints
        self._process = scene.spawn([program, json.dumps(options), *endpoints],
                                    bufsize=1, text=True,
                                    env={**os.environ, "GOMAXPROCS": "1"},
                                    stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        reader = threading.Thread(target=self._read, daemon=True)
        reader.start()
        scene.addCleanup(reader.join)
        scene.addCleanup(self._process.kill)
        until("the Go clients start", lambda: journal.find("started"))

    def _read(self):
        for line in self._process.stdout:
            self._journal.add(**json.loads(line))

    def stop_calls(self):
        self._process.stdin.write("\n")

    def has_calls(self):
        return not self._journal.find("stopped")

    def give_up_calls(self):
        self._process.stdin.write("\n")
        until("the calls of the Go clients end", lambda: not self.has_calls())
