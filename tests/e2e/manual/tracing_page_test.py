#!/usr/bin/env python3
"""The commands of docs/tracing.md do what it says."""

import sys

from manual import machine, page, reader

# It runs on the member's machine, because the page's address is a loopback address.
_COLLECTOR = """
import time
import collectors
collector = collectors.OwnCollector(4317)
while True:
    print("spans:", *(span.name for span in collector.spans()), flush=True)
    time.sleep(0.2)
"""


class TracingPageTest(reader.PageTest):
    page = "docs/tracing.md"

    def test_a_put_reaches_the_collector(self):
        m = self.machine("m1")
        m.write("collect.py", _COLLECTOR)
        log = m.start(f"PYTHONPATH={page.ROOT}/tests/e2e/harness {sys.executable} collect.py")
        machine.until("the collector", lambda: "spans:" in log.read_text())
        self.follow(self.commands, m)
        machine.until("the span", lambda: "etcdserverpb.KV/Put" in log.read_text())


if __name__ == "__main__":
    reader.main(TracingPageTest)
