"""Data directories as released_test.py reads them: values of all sizes, compactions, snapshots.

    ETCDD_BINARY=... python3 sample.py FILE.tar.xz
"""

import json
import os
import subprocess
import sys
import tarfile

import api
import backup_case
import member

FLAGS = ("--snapshot-count", "50", "--snapshot-catchup-entries", "10")
# In the tables of RocksDB, and in its files for large values.
_SIZES = {100: 40, 10 << 10: 10, 1 << 20: 2}


def fill(client, rounds=3):
    """Writes each key anew in every round, and compacts what was before it."""
    for turn in range(rounds):
        for size, count in _SIZES.items():
            for i in range(count):
                value = b"%d of round %d " % (i, turn)
                reply = client.put(b"%d/%03d" % (size, i), (value * size)[:size])
        client.delete(b"100/%03d" % turn)
        client.compact(reply.header.revision - 10)


def hash_of(data_dir):
    """What members compare, read from the files: hash, revision."""
    run = subprocess.run([backup_case.utl_binary(), "hashkv", data_dir, "-w", "json"],
                         check=True, capture_output=True, text=True)
    reply = json.loads(run.stdout)
    return reply["hash"], reply["hashRevision"]


def write(path):
    """The archive of a member that was filled and stopped."""
    with member.Member(*FLAGS) as m, api.Client(m.start().endpoint) as client:
        fill(client)
        m.terminate()
        hashkv, revision = hash_of(m.data_dir)
        expected = os.path.join(m.scratch, "expected.json")
        with open(expected, "w", encoding="utf-8") as file:
            json.dump({"hashkv": hashkv, "revision": revision}, file)
        with tarfile.open(path, "w:xz") as archive:
            archive.add(m.data_dir, "member-a")
            archive.add(expected, "expected.json")


if __name__ == "__main__":
    write(sys.argv[1])
