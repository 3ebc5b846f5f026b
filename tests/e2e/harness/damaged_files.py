"""Damage to a member's files at random places, as disks and people do it."""

import os
import shutil

FLIP, ZERO, CUT, REMOVE, OLD = "flipped", "zeroed", "cut", "removed", "replaced by an older copy"
KINDS = (FLIP, ZERO, CUT, REMOVE, OLD)
PARTS = ("wal", "sst", "blob", "CURRENT", "MANIFEST", "snap", "version", "wal-end")
_BLOCK = 4096


def part_of(name):
    """What a file below the member directory belongs to; None: nothing relies on its content."""
    base = os.path.basename(name)
    if name.startswith("wal/"):
        return "wal" if base.endswith(".wal") else None
    for ending in (".sst", ".blob", ".version"):
        if base.endswith(ending):
            return ending[1:]
    if base == "wal-end":
        return base
    if base == "CURRENT" or base.startswith("MANIFEST-"):
        return base.split("-", 1)[0]
    if base.endswith(".snap"):
        return "snap"
    return None


def files_of(directory):
    """{part: [path relative to `directory`]} of what a member directory holds."""
    found = {}
    for folder, _, names in os.walk(directory):
        for name in names:
            path = os.path.relpath(os.path.join(folder, name), directory)
            if part_of(path):
                found.setdefault(part_of(path), []).append(path)
    return {part: sorted(paths) for part, paths in found.items()}


def data_end(path):
    """Where the file's last byte that is not zero stands: segments are reserved far beyond."""
    end = os.path.getsize(path)
    with open(path, "rb") as file:
        while end > 0:
            begin = max(0, end - (1 << 20))
            file.seek(begin)
            piece = file.read(end - begin)
            if piece != bytes(len(piece)):
                return begin + len(piece.rstrip(b"\0"))
            end = begin
    return 0


class Copies:
    """What the files of a member directory were at earlier times."""

    def __init__(self, directory, into):
        self.directory = directory
        self.into = into

    def take(self):
        """Keeps the present files in place of those kept before; the member may run."""
        shutil.rmtree(self.into, ignore_errors=True)
        for paths in files_of(self.directory).values():
            for path in paths:
                try:
                    with open(os.path.join(self.directory, path), "rb") as file:
                        content = file.read(data_end(file.name))
                except FileNotFoundError:
                    continue  # removed meanwhile
                kept = os.path.join(self.into, path)
                os.makedirs(os.path.dirname(kept), exist_ok=True)
                with open(kept, "wb") as file:
                    file.write(content)

    def put_back(self, path):
        """False: there is no other copy of this file."""
        kept, present = os.path.join(self.into, path), os.path.join(self.directory, path)
        if not os.path.exists(kept):
            return False
        with open(kept, "rb") as file:
            old = file.read()
        with open(present, "r+b") as file:
            if file.read(len(old) + _BLOCK).rstrip(b"\0") == old.rstrip(b"\0"):
                return False
            size = os.path.getsize(present)
            file.truncate(0)
            file.seek(0)
            file.write(old)
            if path.startswith("wal/"):
                file.truncate(max(size, len(old)))
        return True


def damage(directory, kind, path, rng, copies):
    """Does it, and returns what was done; None when it cannot be done to this file."""
    target = os.path.join(directory, path)
    end = data_end(target)
    if end == 0:
        return None
    place = rng.randrange(end)
    if kind == REMOVE:
        os.remove(target)
    elif kind == CUT:
        os.truncate(target, place)
    elif kind == OLD:
        if not copies.put_back(path):
            return None
    else:
        with open(target, "r+b") as file:
            if kind == FLIP:
                file.seek(place)
                byte = file.read(1)[0] ^ (1 << rng.randrange(8))
                file.seek(place)
                file.write(bytes([byte]))
            else:
                begin = place // _BLOCK * _BLOCK
                file.seek(begin)
                file.write(bytes(min(_BLOCK, end - begin)))
    return f"{path} {kind} at {place} of {end}"
