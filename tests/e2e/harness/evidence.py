"""Keeps what explains a failed test. A seed alone does not: the timing differs in each run.

run.py begins a record for each test. After a failure, a folder in build/failures has the traceback
with its variables, the notes, the command and log of each start, and the members' data directories.
"""

import collections
import contextlib
import pathlib
import shlex
import shutil
import subprocess
import sys
import tempfile
import threading
import time
import traceback

FAILURES = pathlib.Path(__file__).resolve().parents[3] / "build" / "failures"
_FOLDERS_MAX = 20
_NOTES_MAX = 200_000
_LOG_BYTES_MAX = 16 << 20
_PACK_SECONDS_MAX = 10
_PRINTED_LINES = 3

_record = None


class _Record:
    def __init__(self, name):
        self.name = name
        self.scratch = None
        self.notes = collections.deque(maxlen=_NOTES_MAX)

    def folder(self):
        self.scratch = self.scratch or tempfile.TemporaryDirectory(prefix="etcdd-evidence-")
        return pathlib.Path(self.scratch.name)


# Those that have started and are not removed. Several tests may share one.
members = set()


def begin(name):
    """Drops the last record. None begins no new one."""
    global _record
    if threading.current_thread() is not threading.main_thread():
        return  # tests that run side by side share one record
    if _record and _record.scratch:
        _record.scratch.cleanup()
    _record = name and _Record(name)


def note(what):
    """A text, or a function that gives one after a failure."""
    if _record:
        _record.notes.append((time.time(), what))


def _label(of):
    return f"{getattr(of, 'name', 'member')}-{of.port}"


def save_log(of):
    """Call it before the log of the member's last start is overwritten or removed."""
    if not _record or not of.process:
        return
    log = pathlib.Path(of.log_path)
    with contextlib.suppress(OSError):  # tests damage and remove files
        if not log.is_file():
            return
        with log.open("rb") as source, (_record.folder() / f"{_label(of)}.log").open("ab") as to:
            command = shlex.join(map(str, of.process.args))
            to.write(f"--- {command}\n--- exit code {of.process.poll()}\n".encode(errors="replace"))
            source.seek(max(0, log.stat().st_size - _LOG_BYTES_MAX))
            shutil.copyfileobj(source, to)


def save_data(of):
    """A copy of a running member is not consistent, but `etcddutl` can print its WAL."""
    if _record:
        with contextlib.suppress(OSError, subprocess.TimeoutExpired):
            subprocess.run(["tar", "--zstd", "-cf", _record.folder() / f"{_label(of)}.tar.zst",
                            "-C", of.data_dir, "."], stderr=subprocess.DEVNULL,
                           timeout=_PACK_SECONDS_MAX, check=False)


def _variables(error):
    """The plain values in each frame: a seed or a round is among them."""
    for frame, _ in traceback.walk_tb(error.__traceback__):
        values = dict(frame.f_locals)
        for name, value in frame.f_locals.items():
            if name in ("self", "options", "arguments", "args"):
                values.update(getattr(value, "__dict__", {}))
        for name, value in values.items():
            if isinstance(value, (int, float, str, bytes)) and not name.startswith("__"):
                yield f"{frame.f_code.co_name}: {name} = {value!r:.300}"


def keep(error):
    """Writes the record. Returns a summary for the test's output, since CI may keep no file."""
    for each in list(members):
        save_log(each)
        save_data(each)
    source, variables = _record.folder(), list(_variables(error))
    report = [shlex.join(sys.argv), "".join(traceback.format_exception(error)), *variables, ""]
    report += [f"{at:.3f} {what() if callable(what) else what}" for at, what in list(_record.notes)]
    (source / "failure.txt").write_text("\n".join(report), "utf-8", "replace")
    FAILURES.mkdir(parents=True, exist_ok=True)
    kept = tempfile.mkdtemp(prefix=f"{time.strftime('%Y%m%dT%H%M%S')}-{_record.name[:120]}-",
                            dir=FAILURES)
    shutil.copytree(source, kept, dirs_exist_ok=True)
    for old in sorted(FAILURES.iterdir())[:-_FOLDERS_MAX]:
        shutil.rmtree(old, ignore_errors=True)
    summary = sorted({line.split(": ", 1)[1] for line in variables if "seed = " in line.lower()})
    for log in sorted(source.glob("*.log"))[:5]:
        lines = [line for line in log.read_text("utf-8", "replace").splitlines()
                 if '"level":"info"' not in line and not line.startswith("---")]
        summary += [f"{log.stem}: {line:.280}" for line in lines[-_PRINTED_LINES:]]
    begin(_record.name)
    return "\n".join([*summary, f"logs and data are kept in {kept}", ""])
