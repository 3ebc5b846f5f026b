"""The seed of a run. It is fixed, so that the same commit meets the same faults in each run.

`make test-nightly` draws a fresh one, prints it, and passes it on in ETCDD_SEED.
"""

import os


def choose():
    return int(os.environ.get("ETCDD_SEED") or 1)
