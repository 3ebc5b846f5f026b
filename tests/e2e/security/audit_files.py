"""Gives a member an audit log, and reads its files, also while the member writes them."""

import contextlib
import glob
import json
import os
import pathlib
import subprocess
import time

import backup_case
import member


def with_log(m, *flags, folder=None):
    m.audit = os.path.join(folder or m.scratch, "audit.log")
    m.args += ["--audit-log-path", m.audit, *flags]
    return m


def rotated_files(m):
    return sorted(glob.glob(m.audit.replace(".log", "-*.log")))


def text_of(m):
    """All files of the log. It reads them again if the member rotates them meanwhile."""
    over = member.deadline()
    while not over():
        old = rotated_files(m)
        with contextlib.suppress(FileNotFoundError):
            text = "".join(pathlib.Path(path).read_text("utf-8") for path in [*old, m.audit])
            if rotated_files(m) == old:
                return text
        time.sleep(0.01)
    raise AssertionError(f"{m.audit} is missing, or its rotations do not end")


def lines_of(m):
    return [json.loads(line) for line in text_of(m).split("\n")[:-1]]


def changes_of(*members):
    """(revision, keys) of all lines that say they made a revision."""
    return sorted((line["revision"], sorted(line["keys"]))
                  for m in members for line in lines_of(m) if line.get("changed"))


def entries_of(m):
    """The lines of changes, by their index."""
    return {line["index"]: line for line in lines_of(m)
            if "index" in line and not line["method"].startswith("audit/")}


def verify(m, *flags):
    return subprocess.run([backup_case.utl_binary(), "audit", "verify", m.audit, *flags],
                          capture_output=True, text=True, check=False)
