"""Threads beside a test. An exception in one of them fails the test."""

import threading


class Background:
    """A test must call stop(), as a cleanup or through `with`."""

    def __init__(self):
        self._over = threading.Event()
        self._threads = []
        self._errors = []

    def _start(self, work, *args):
        """`work` must return once `_over` is set."""
        def guarded():
            try:
                work(*args)
            except Exception as error:
                self._errors.append(error)
        self._threads.append(threading.Thread(target=guarded, daemon=True))
        self._threads[-1].start()

    def _check_threads(self):
        if self._errors:
            raise AssertionError(f"a thread has failed: {self._errors[0]!r}") from self._errors[0]

    def stop(self):
        self._over.set()
        for thread in self._threads:
            thread.join()
        self._check_threads()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.stop()
