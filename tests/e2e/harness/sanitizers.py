"""Reports of sanitizers from all programs that a script starts, however these end."""

import contextlib
import os
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path


@contextlib.contextmanager
def reports_fail() -> Iterator[None]:
    """Prints the reports of programs that were started in the block, and then exits with 1."""
    with tempfile.TemporaryDirectory(prefix="etcdd-e2e-reports-") as folder:
        os.chmod(folder, 0o1733)  # some members run as other users
        for name in ("ASAN_OPTIONS", "TSAN_OPTIONS", "UBSAN_OPTIONS"):
            os.environ[name] = f"{os.environ.get(name, '')}:log_path={folder}/report"
        try:
            yield
        finally:
            reports = [path.read_text(errors="replace") for path in sorted(Path(folder).iterdir())]
            if reports:
                print(*reports, sep="\n", file=sys.stderr)
                sys.exit(f"FAILED: a sanitizer has reported in {len(reports)} processes")
