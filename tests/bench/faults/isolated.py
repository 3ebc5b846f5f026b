"""Starts one_run.py in namespaces of its own. Its processes, mounts and network end with it, and
its files are in memory, so clusters share nothing but the CPUs."""

import json
import os
import subprocess
import tempfile
from pathlib import Path

_HERE = Path(__file__).resolve().parent
_SECONDS_MAX = 600
# The shell stays as process 1, and reaps orphans.
_INSIDE = """set -e
mount -t tmpfs none "$TMPDIR"
mount -t tmpfs none /run
mount -t tmpfs none /dev/shm
ip link set lo up
"$@"
exit"""


def build(*program):
    """The path of a program of tests/bench/etcd37; by default, of etcd."""
    return subprocess.check_output([_HERE.parent / "etcd37.sh", *program], text=True).strip()


def run(logs, **job):
    """Returns the result of the run. It makes the folder `logs`."""
    logs.mkdir(parents=True)
    job.update(logs=str(logs), seconds_max=_SECONDS_MAX)
    environment = {name: value for name, value in os.environ.items()
                   if not name.lower().endswith("_proxy")}
    with tempfile.TemporaryDirectory(prefix="etcdd-faults-") as scratch, \
            open(logs / "clients.log", "wb") as log:
        ended = subprocess.run(
            ["setpriv", "--pdeathsig=KILL", "unshare", "--net", "--ipc", "--pid", "--mount-proc",
             "--kill-child", "sh", "-c", _INSIDE, "sh", _HERE.parents[1] / "e2e/run.py",
             _HERE / "one_run.py", json.dumps(job)],
            env={**environment, "TMPDIR": scratch, "GRPC_ENABLE_FORK_SUPPORT": "0"},
            stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=log, check=False,
            start_new_session=True)  # after Ctrl-C, the run ends in order and removes its cgroup
    if ended.returncode != 0:
        return {"setup_failure": f"exit code {ended.returncode}; see {log.name}"}
    return json.loads(ended.stdout.splitlines()[-1])
