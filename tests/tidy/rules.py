"""The rules of the house. A rule looks at one Source, or at the whole Tree, and yields
(path, line, text); line 0 means the file as a whole. Its name is the function's name."""

import posixpath
import re

import graph
from python_imports import editor_finds_imports, no_import_of_a_test
from references import references
from source import inside

COLUMNS_MAX = 100
LINES_MAX = 600

# Tests of these folders drive real processes, networks and disks, so they live in real time.
_REAL_TIME = ["server/base/", "server/os/", "tests/server/base/", "tests/bench/",
              "tests/conformance/", "tests/e2e/", "tests/fuzz/", "tests/integration/",
              "cmd/etcdd-bench/"]
_OUTSIDE = ["cmd/", "tests/"]
# Not a method (x.open, x->open, X::open), not a part of a longer word.
_FREE = r"(?<![\w.>:])(?:std::|::)?"

# (pattern, places where it is allowed, what to use instead)
BANNED = [
    (r"\bsleep_for\b|\bsleep_until\b|\bSleepFor\s*\(|" + _FREE + r"(?:usleep|nanosleep|sleep)\s*\(",
     ["cmd/etcddutl/doctor/checked_overview.cc", "cmd/etcddutl/usage/levels.cc",
      "cmd/etcddutl/cluster/fleet.cc",
      "cmd/etcddutl/resize_command.cc",  # they ask a member again
      "cmd/etcddutl/audit_command.cc",  # it waits until a member has rotated its log
      "tests/bench/cleanup_bench.cc",  # it waits until the process stops writing
      "server/backup/replay/restore_member.cc",  # it reads a share again, before the member runs
      "server/base/disk/write_pacer.cc"],  # it slows down a job that has its own thread
     "post a timer on a Strand, or wait for the event; tests advance FakeClock"),
    (_FREE + r"s?rand\s*\(|\brandom_device\b", [], "base::Random"),
    (r"\bmt19937(?:_64)?\b|\bdefault_random_engine\b", _OUTSIDE, "base::Random"),
    (_FREE + r"time\s*\(\s*(?:NULL|nullptr|0|&\w+)\s*\)|" + _FREE +
     r"(?:gettimeofday|clock_gettime)\s*\(|\b(?:system|steady|high_resolution)_clock\b|"
     r"\babsl::Now\s*\(|\bGetCurrentTimeNanos\b", _REAL_TIME, "base::Clock"),
    (r"(?<![\w])assert\s*\(", [], "ETCDD_CHECK, which stays on in release builds"),
    (r"\bstd::(?:cout|cerr|clog)\b|" + _FREE + r"(?:printf|fprintf|puts|fputs)\s*\(", _OUTSIDE,
     "ETCDD_LOG"),
    (r"\busing\s+namespace\b", [], "names with their namespace, or an alias in a .cc file"),
    (_FREE + r"(?:abort|terminate)\s*\(", ["server/base/check.cc", "server/os/uncaught.cc"],
     "ETCDD_CHECK"),
    (_FREE + r"(?:exit|_exit|quick_exit)\s*\(",
     _OUTSIDE + ["server/daemon/", "server/os/cpu_check.cc"],
     "a Status; only the daemon and cmd/ end the process"),
    (_FREE + r"(?:fopen|open|openat|creat|opendir)\s*\(",
     ["server/base/", "server/os/", "cmd/", "tests/"], "base::FileSystem"),
    (r"\bstd::(?:if|of|f)stream\b|\bstd::filesystem\b",
     _OUTSIDE, "base::FileSystem"),
    (r"\bstd::(?:recursive_|shared_|timed_)?mutex\b|\bstd::condition_variable", _OUTSIDE,
     "absl::Mutex with ABSL_GUARDED_BY"),
    (r"\boverview(?:_|\(\))?(?:->|\.)last\(\)|\bConditionTexts\(",
     _OUTSIDE + ["server/health/", "server/rpc/overview_service.cc"],
     "the typed facts of server/health/facts.h; the report is for people"),
    (r"\bthrow\b", ["cmd/etcdd/yaml_value.cc"], "absl::Status"),
    (r"\bHexStringToBytes\b", [],  # the Abseil of Debian 13 deprecates it
     "base::TakePercentEscape, or Unhex in tests"),
    (r"\bDISABLED_\w|\bGTEST_SKIP\b", [], "a test that runs, or none"),
]
_BANNED = [(re.compile(pattern), places, instead) for pattern, places, instead in BANNED]
_ADVICE = "server/health/advice.h"
_ADVICE_TEST = "tests/e2e/doctor/advice_test.py"
# Help texts, and the commands that plan their own steps, have tests of their own.
_MAY_ADVISE = ["server/health/advice.cc", "cmd/etcdd/flag_table.cc", "cmd/etcddutl/init/",
               "cmd/etcddutl/cluster/", "cmd/etcddutl/migrate/",
               "cmd/etcddutl/archive/archive_commands.cc", "tests/"]
_RISKY_ADVICE = re.compile(
    r"`(?:rm |mv |systemctl |etcdctl (?:member (?:add|remove|promote|update )|defrag)|"
    r"etcddutl (?:set-aside|failover|(?:backup |snapshot )?restore)\b(?![^`]*--to-file)|"
    r"(?:etcddutl )?backup (?:accept-loss|delete-timeline ))|"
    # The same without a command.
    r"\b(?:add it (?:again|anew)|re-add|or restore a backup|[Rr]emove this member's data)\b"
    .replace(" ", r'(?:"\s*")? (?:"\s*")?'))  # a literal may be split at a blank
_NOTE = re.compile(r"\b(?:TODO|FIXME|XXX|HACK)\b")
_MACHINE_PATH = re.compile(r"(?<![\w.])/wor[k]/")
_CMAKE_SOURCE = re.compile(r"[\w./${}-]+\.cc\b")


def include_direction(source):
    if not source.is_cpp:
        return
    for line, _, target in source.includes():
        if graph.is_ours(target) and not graph.own_include_allowed(source.path, target):
            yield source.path, line, f"{target}: not below this folder in tests/tidy/graph.py"
        advice = graph.third_party_advice(source.path, target)
        if advice is not None:
            yield source.path, line, f"{target}: {advice}"


def raft_is_pure(source):
    if not source.is_cpp or not source.path.startswith("raft/"):
        return
    for line, _, target in source.includes():
        if graph.is_impure(target):
            yield source.path, line, f"{target}: raft has no thread, lock, clock, file or socket"


def include_from_root(source):
    if not source.is_cpp:
        return
    for line, kind, target in source.includes():
        if kind == '"' and "/" not in target:
            yield source.path, line, f"{target}: include from the root of the tree"
        if kind == "<" and (graph.is_ours(target) or target.startswith("absl/")):
            yield source.path, line, f"{target}: in quotes, not angle brackets"


def own_header_first(source, tree):
    if not source.path.endswith(".cc"):
        return
    includes = list(source.includes())
    own = source.path[:-3] + ".h"
    if own in tree.paths and includes and includes[0][2] != own:
        yield source.path, includes[0][0], f"{own} comes first, so that it is seen to stand alone"


def include_order(source):
    if not source.is_cpp:
        return
    before = None
    for line, _, target in source.includes():
        if before is not None and before[0] == line - 1 and before[1] > target:
            yield source.path, line, f"{target} belongs before {before[1]}"
        # A source's own header comes first.
        is_own = source.path == target[:-2] + ".cc"
        before = None if is_own else (line, target)


def include_exists(source, tree):
    if not source.is_cpp:
        return
    for line, _, target in source.includes():
        generated = target.endswith(".pb.h")
        if graph.is_ours(target) and not generated and target not in tree.paths:
            yield source.path, line, f"{target}: no such file"


def pragma_once(source):
    if source.path.endswith(".h") and "#pragma once" not in source.lines[:5]:
        yield source.path, 1, "#pragma once at the top"


def columns(source):
    if source.path.endswith(".md"):
        return
    for number, line in enumerate(source.lines, 1):
        if len(line) > COLUMNS_MAX:
            yield source.path, number, f"{len(line)} columns, at most {COLUMNS_MAX}"


def file_lines(source):
    if source.path.endswith((".h", ".cc", ".inc", ".py")) and len(source.lines) > LINES_MAX:
        yield source.path, 0, f"{len(source.lines)} lines, at most {LINES_MAX}: look for the seam"


def blanks(source):
    if source.path.endswith(".md"):
        return
    for number, line in enumerate(source.lines, 1):
        if line != line.rstrip():
            yield source.path, number, "blank at the end of the line"
        if "\t" in line and source.path != "Makefile":
            yield source.path, number, "tab"
    if source.text and not source.text.endswith("\n"):
        yield source.path, len(source.lines), "no new line at the end of the file"


def banned_calls(source):
    if not source.is_cpp:
        return
    for pattern, places, instead in _BANNED:
        if inside(source.path, places):
            continue
        for match in pattern.finditer(source.code):
            word = match.group(0).strip()
            yield source.path, source.line_of(match.start()), f"{word}: use {instead}"


def advice_in_one_place(source):
    if not source.is_cpp or inside(source.path, _MAY_ADVISE):
        return
    for match in _RISKY_ADVICE.finditer(source.strings):
        text = f"{match.group(0)}: print a remedy or a page of {_ADVICE}"
        yield source.path, source.line_of(match.start()), text


def every_remedy_is_run(tree):
    texts = {source.path: source.text for source in tree.sources}
    listed = re.search(r"(?s)enum class Remedy\b.*?}", texts.get(_ADVICE, ""))
    for name in re.findall(r"(?m)^  (k\w+),", listed[0] if listed else ""):
        test = re.sub("[A-Z]", lambda m: "_" + m[0].lower(), name[1:])
        if not re.search(rf"def test(?:_\w+_and)?{test}", texts.get(_ADVICE_TEST, "")):
            yield _ADVICE, 0, f"{name}: add test{test} to {_ADVICE_TEST}"


def unfinished(source):
    for match in _NOTE.finditer(source.text):
        line = source.line_of(match.start())
        yield source.path, line, f"{match.group(0)}: finish it or write an issue"


def machine_path(source):
    for match in _MACHINE_PATH.finditer(source.text):
        yield source.path, source.line_of(match.start()), "a path of one machine"


def every_source_in_a_target(tree):
    listed = set()
    for source in tree.sources:
        if not source.path.endswith("CMakeLists.txt"):
            continue
        folder = source.folder + "/" if source.folder else ""
        for line in source.lines:
            for name in _CMAKE_SOURCE.findall(line.split("#")[0]):
                for root in ("${PROJECT_SOURCE_DIR}/", "${CMAKE_SOURCE_DIR}/"):
                    if name.startswith(root):
                        listed.add(name[len(root):])
                        break
                else:
                    listed.add(posixpath.normpath(folder + name))
    for source in tree.sources:
        if source.path.endswith(".cc") and source.path not in listed:
            yield source.path, 0, "in no target: no CMakeLists.txt lists it"


def every_folder_has_a_readme(tree):
    folders = {s.folder for s in tree.sources if s.path.endswith((".h", ".cc", ".proto", ".py"))}
    # The tests of one part of the server are a file or two; one map lists them all.
    for folder in sorted(f for f in folders if not re.fullmatch(r"tests/server/[\w/]+", f)):
        readme = folder + "/README.md" if folder else "README.md"
        if readme not in tree.paths:
            yield readme, 0, "every folder with sources has a map"


SOURCE_RULES = [include_direction, raft_is_pure, include_from_root, include_order, pragma_once,
                columns, file_lines, blanks, banned_calls, advice_in_one_place, unfinished,
                machine_path, no_import_of_a_test]
SOURCE_IN_TREE_RULES = [own_header_first, include_exists]
TREE_RULES = [every_source_in_a_target, every_folder_has_a_readme, references, editor_finds_imports,
              every_remedy_is_run]
