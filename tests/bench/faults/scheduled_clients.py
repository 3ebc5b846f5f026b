"""What the clients in Python share."""

import itertools
import random
import threading
import time

from background import Background


class ScheduledClients(Background):
    """Calls that begin on a fixed schedule, whether or not the earlier ones have ended."""

    failures = ()  # the exceptions of a failed call

    def __init__(self, scene, journal, plan):
        super().__init__()
        self.scene = scene
        self.journal = journal
        self.closed = False
        self._plan = plan
        self._waiting = {}  # the records of running calls, by name and number
        self._lock = threading.Lock()
        scene.addCleanup(self.stop_calls)
        scene.addCleanup(setattr, self, "closed", True)

    def describe(self, error):
        return repr(error)

    def repeat(self, name, call, interval=1):
        """call(number, timeout, fields) may add to the fields of its record."""
        self._start(self._repeat, name, call, interval)

    def _repeat(self, name, call, interval):
        source = random.Random(f"{self._plan.seed} {name}")
        for number, due in enumerate(itertools.count(time.monotonic(), interval)):
            if self._over.wait(due - time.monotonic()):
                return
            self._waiting[name, number] = fields = {
                "began": time.time(), "deadline": source.choice(self._plan.deadlines)}
            self._start(self._once, name, number, call, fields)

    def _once(self, name, number, call, fields):
        try:
            call(number, fields["deadline"] or None, fields)
        except self.failures as error:
            self._end(name, number, error=self.describe(error))
        else:
            self._end(name, number)

    def _end(self, name, number, **outcome):
        with self._lock:
            if fields := self._waiting.pop((name, number), None):
                self.journal.add("call", name, **fields, **outcome)

    def stop_calls(self):
        """No call begins any more."""
        self._over.set()

    def has_calls(self):
        return bool(self._waiting)

    def give_up_calls(self):
        for name, number in list(self._waiting):
            self._end(name, number, error="no answer until the end of the run")
        self._check_threads()
