#!/usr/bin/python3 -B
"""Measures the tables of docs/performance.md, writes them into that page and the README, and draws
both charts. It takes hours, and needs root and an idle machine. See README.md in this folder.

ETCDD, ETCD, BENCH and GO_BENCH name other programs than those of this checkout's builds.
The exit code is 1 if a command has failed, or a table lacks a row.
"""

import argparse
import datetime
import hashlib
import json
import os
import re
import shlex
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from pathlib import Path

import comparison
import pages
import results
from results import EARLIER, ORIGINAL, OURS
from sections import SECTIONS, Runs, Settings, Step

_SCRIPTS = Path(__file__).resolve().parents[1]
_ROOT = _SCRIPTS.parents[1]
_RUNS = "etcd:25000=3,5000=1,50000=1,80000=1,100000=1"
_QUICK_RUNS = "etcd:100=1,200=1"


def _sections(text: str) -> list[str]:
    if not set(text.split(",")) <= set(SECTIONS):
        raise argparse.ArgumentTypeError("choose from " + ", ".join(SECTIONS))
    return text.split(",")


def _runs(text: str) -> list[Runs]:
    found = []
    for word in text.split(","):
        if not (match := re.fullmatch(rf"(?:({ORIGINAL}):)?(\d+)=(\d+)", word)):
            raise argparse.ArgumentTypeError(f"{word!r} is not [{ORIGINAL}:]NODES=RUNS")
        found.append(Runs(match[1] or OURS, int(match[2]), int(match[3])))
    return found


def _parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--sections", type=_sections, default=list(SECTIONS),
                        help=f"which to measure, with commas [{', '.join(SECTIONS)}]")
    parser.add_argument("--write-only", action="store_true",
                        help="measure nothing, and write the pages from the stored results")
    parser.add_argument("--kubernetes-runs", type=_runs, metavar="[etcd:]NODES=RUNS,...",
                        help=f"they add to the stored runs [{_RUNS}]")
    parser.add_argument("--earlier", metavar="PROGRAM",
                        help="an earlier etcdd, which is measured too and only compared")
    parser.add_argument("--quick", action="store_true",
                        help="shows only that the commands work; writes copies of the pages")
    parser.add_argument("--results", type=Path, default=_ROOT / "build/figures", metavar="FOLDER",
                        help="[build/figures]; --quick uses the folder `quick` in it")
    return parser.parse_args()


def _programs(earlier: str | None) -> dict[str, str]:
    named = {ORIGINAL: os.environ.get("ETCD") or subprocess.check_output(
                 [_SCRIPTS / "etcd37.sh"], text=True).strip(),
             OURS: os.environ.get("ETCDD") or str(_ROOT / "build/release/cmd/etcdd/etcdd"),
             **({EARLIER: earlier} if earlier else {})}
    return {name: os.path.abspath(shutil.which(program) or sys.exit(f"no such program: {program}"))
            for name, program in named.items()}


def _version(program: str) -> str:
    """etcdd first prints the version of etcd that it stands for, and then its own."""
    text = subprocess.check_output([program, "--version"], text=True)
    return str(re.findall(r"(?m)^etcdd? Version: (\S+)", text)[-1])


def _call(step: Step, log_path: Path) -> tuple[int, list[results.Record]]:
    """Returns the exit code, and the records of the rows that were finished."""
    with tempfile.NamedTemporaryFile("r", encoding="utf-8") as records, log_path.open("a") as log:
        script, *words = (word.replace("{records}", records.name) for word in step.command)
        environment = {name: value.replace("{records}", records.name)
                       for name, value in step.environment.items()}
        print(shlex.join([*map("=".join, environment.items()), script, *words]), file=log,
              flush=True)
        # In a session of its own, the script gets one signal only, and can remove its disks.
        process = subprocess.Popen(
            [_SCRIPTS / script, *words], stdin=subprocess.DEVNULL, stdout=log, stderr=log,
            env={**os.environ, "PYTHONDONTWRITEBYTECODE": "1", **environment},
            start_new_session=True)
        try:
            process.wait()
        finally:
            process.terminate()
            process.wait()
        return process.returncode, [json.loads(line) for line in records]


def _measure(section: str, settings: Settings) -> list[str]:
    """Stores the results after each step. Returns the failures."""
    folder, failures = Path(settings.folder, section), []
    folder.mkdir(parents=True, exist_ok=True)
    for step in SECTIONS[section].steps(settings):
        now = datetime.datetime.now(datetime.timezone.utc)
        log, began = folder / f"{now:%Y%m%d-%H%M%S-%f}-{step.name}.log", time.monotonic()
        build = hashlib.sha256(Path(settings.programs[OURS]).read_bytes()).hexdigest()
        versions = {name: _version(program) for name, program in settings.programs.items()}
        for _ in range(step.tries):
            code, records = _call(step, log)
            results.store(log.with_suffix(".json"), build, versions, records)
            if code in step.good_codes:
                break
        else:
            failures.append(f"{section}: {step.name} ended with exit code {code}; see {log}")
        print(f"  {step.name}: {time.monotonic() - began:.0f} s",
              *([] if code in step.good_codes else ["FAILED; see", log]), flush=True)
    return failures


def main() -> int:
    options = _parse_options()
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    folder, root, problems = options.results.resolve(), _ROOT, []
    if options.quick:
        folder = root = folder / "quick"
        (root / "docs").mkdir(parents=True, exist_ok=True)
        for page in pages.PERFORMANCE, pages.README:
            shutil.copy(_ROOT / page, root / page)
    if not options.write_only:
        runs = options.kubernetes_runs or _runs(_QUICK_RUNS if options.quick else _RUNS)
        settings = Settings(_programs(options.earlier), options.quick, runs, str(folder))
        for section in options.sections:
            print(f"{section} ...", flush=True)
            began = time.monotonic()
            problems += _measure(section, settings)
            print(f"{section} took {(time.monotonic() - began) / 60:.1f} minutes", flush=True)
    stored = {section: results.Results(folder / section) for section in SECTIONS}
    for section in options.sections:
        if lines := list(comparison.lines(SECTIONS[section], stored[section])):
            print(f"{section}, the earlier build -> this one:", *lines, sep="\n  ")
    missing = pages.write(root, stored)
    problems += [] if options.quick else missing  # a quick run leaves out accidents
    print(f"The pages in {root} have the results of:",
          ", ".join(section for section in stored if stored[section].rows) or "no section")
    for problem in problems:
        print(problem, file=sys.stderr)
    return 1 if problems else 0


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit("interrupted; the finished steps are stored, and --write-only writes them")
