"""Data directories as released_test.py reads them: values of all sizes, compactions, snapshots.

    ETCDD_BINARY=... python3 sample.py FILE.tar.xz
"""

import json
import os
import pathlib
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


def _crc32c(text):
    crc = 0xffffffff
    for byte in text.encode():
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ (0x82f63b78 if crc & 1 else 0)
    return crc ^ 0xffffffff


def make_original(data_dir, member_name="default"):
    """A member sees that an unpacked directory is a copy, and begins a new timeline. After this it
    takes the directory for the one that wrote the archive, as in an upgrade. The fingerprint is
    that of server/backup/archive/local_record.cc."""
    record = pathlib.Path(data_dir, "member/snap/etcdd.timeline")
    if not record.exists():  # etcdd 0.3 has none
        return
    inode, seconds, nanoseconds = subprocess.check_output(
        ["stat", "--format=%i.%.9W", record.parent], text=True,
        env={**os.environ, "LC_ALL": "C"}).split(".")
    machine = pathlib.Path("/etc/machine-id")
    machine_id = machine.read_text("ascii") if machine.exists() else ""
    fields = record.read_text("ascii").partition(" ")[2].split("-")
    fields[5] = str(_crc32c(f"{inode} {seconds} {int(nanoseconds)} {machine_id}{member_name}"))
    text = "-".join(fields)
    record.write_text(f"{_crc32c(text):08x} {text}", "ascii")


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
