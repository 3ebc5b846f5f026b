"""Runs libFuzzer on the targets, or keeps what it has learned in their corpora; see README.md."""

import argparse
import concurrent.futures
import hashlib
import itertools
import os
import re
import subprocess
import sys
import tempfile
from pathlib import Path

CORPORA = Path(__file__).resolve().parent / "testdata"
# `keep` replaces what follows this line of a corpus, by at most so many characters.
LEARNED = "# Learned by libFuzzer.\n"
LEARNED_CHARACTERS_MAX = 12_000
INPUT_SECONDS_MAX = 60


def line_of(data: bytes) -> str:
    """An input as a line of a corpus."""
    line = ""
    for byte, run in itertools.groupby(data):
        count = len(list(run))
        text = chr(byte) if 32 <= byte < 127 and byte not in b"%#" else f"%{byte:02x}"
        line += min(text * count, f"{text}%{{{count - 1}}}", key=len)
    return re.sub(" $", "%20", line)


def input_of(line: str) -> bytes:
    data = bytearray()
    for repeats, digits, plain in re.findall(r"%\{(\d+)\}|%(..)|(.)", line):
        data += data[-1:] * int(repeats) if repeats else bytes.fromhex(digits) + plain.encode()
    return bytes(data)


def unpack(text: str, folder: Path) -> None:
    """A file for each input, under the name that libFuzzer would give it."""
    folder.mkdir(parents=True, exist_ok=True)
    for line in text.splitlines():
        if line and not line.startswith("#"):
            data = input_of(line)
            (folder / hashlib.sha1(data).hexdigest()).write_bytes(data)


class Target:
    def __init__(self, name: str, build: Path) -> None:
        self._name = name
        self._corpus = CORPORA / f"{name}.txt"
        self._inputs = build / "inputs" / name
        self._findings = build / "findings"
        self._log = self._findings / f"{name}.log"
        self._findings.mkdir(exist_ok=True)
        self._command = [str(build / "tests/fuzz/fuzzer"), f"--target={name}",
                         f"-artifact_prefix={self._findings}/{name}-",
                         f"-timeout={INPUT_SECONDS_MAX}"]

    def run(self, seconds: int) -> bool:
        """Whether it has found nothing."""
        unpack(self._corpus.read_text(), self._inputs)
        with open(self._log, "w") as log:
            child = subprocess.Popen(
                [*self._command, f"-max_total_time={seconds}", "-print_final_stats=1",
                 self._inputs], stdout=log, stderr=log)
        _, status, usage = os.wait4(child.pid, 0)
        said = self._log.read_text(errors="replace")
        runs = re.findall(r"number_of_executed_units: (\d+)", said) or ["no"]
        edges = re.findall(r" cov: (\d+)", said) or ["no"]
        report = (f"{self._name}: {usage.ru_utime + usage.ru_stime:.0f} s of CPU, "
                  f"{runs[-1]} inputs, {edges[-1]} edges")
        if status != 0:
            report += f", FAILED: see {self._log}"
        for found in re.findall(r"Test unit written to (.+)", said):
            report += f"\n  as a line of {self._corpus.name}: {line_of(Path(found).read_bytes())}"
        print(report + "\n", end="", flush=True)  # in one piece, beside other threads
        return status == 0

    def keep(self) -> bool:
        """Keeps the shortest of a few inputs that together reach all edges."""
        written = self._corpus.read_text().partition(LEARNED)[0]
        unpack(self._corpus.read_text(), self._inputs)
        with tempfile.TemporaryDirectory() as folder, open(self._log, "w") as log:
            subprocess.run([*self._command, "-set_cover_merge=1", "-use_counters=0", folder,
                            self._inputs], stdout=log, stderr=log, check=True)
            found = {line_of(file.read_bytes()) + "\n" for file in Path(folder).iterdir()}
        lines = sorted(found - set(written.splitlines(keepends=True)), key=lambda x: (len(x), x))
        totals = itertools.accumulate(len(line) for line in lines)
        kept = [line for line, total in zip(lines, totals) if total <= LEARNED_CHARACTERS_MAX]
        self._corpus.write_text(written + LEARNED + "".join(sorted(kept)))
        print(f"{self._name}: kept {len(kept)} of {len(lines)} inputs\n", end="", flush=True)
        return True


def main() -> int:
    names = sorted(corpus.stem for corpus in CORPORA.iterdir())
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("action", choices=["run", "keep"])
    parser.add_argument("targets", nargs="*", default=names, help="default: all")
    parser.add_argument("--build", type=Path, default=CORPORA.parents[2] / "build/fuzz")
    parser.add_argument("--seconds", type=int, default=300, help="of each target")
    parser.add_argument("--jobs", type=int, default=os.cpu_count())
    options = parser.parse_intermixed_args()
    if options.seconds < 1 or not set(options.targets) <= set(names):
        parser.error(f"give at least one second, and targets among these: {' '.join(names)}")

    def act(name: str) -> bool:
        target = Target(name, options.build)
        return target.run(options.seconds) if options.action == "run" else target.keep()

    with concurrent.futures.ThreadPoolExecutor(options.jobs) as threads:
        passed = list(threads.map(act, options.targets))
    print(f"{len(passed)} targets, {passed.count(False)} failed")
    return 0 if all(passed) else 1


if __name__ == "__main__":
    sys.exit(main())
