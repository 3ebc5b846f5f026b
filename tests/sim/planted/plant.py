"""Puts a fault back into the product, and passes if the simulator finds it.

    python3 tests/sim/planted/plant.py build/release tests/sim/planted/lock-again.patch

It compiles a patched copy of one source, and links it with the other objects of that build.
`plant.py check` only checks that the patches of all simulators apply.
"""

import json
import re
import shlex
import subprocess
import sys
import tempfile
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
# By the folder of the patch.
SIMULATORS = {"tests/sim/planted": "tests/sim/etcdd_sim",
              "tests/sim/auto/planted": "tests/sim/auto/etcdd_auto_sim",
              "tests/sim/backup/planted": "tests/sim/backup/etcdd_backup_sim",
              "tests/sim/operator/planted": "tests/sim/operator/etcdd_operator_sim"}
SEEDS = ["--seed=1", "--seeds=300"]
# For the folders whose simulator CI runs with other options.
SEARCHES = {"tests/sim/backup/planted": ["--seed=1", "--seeds=100"],
            "tests/sim/operator/planted": ["--combinations", "--shards=17"]}


def field(pattern: str, patch: Path) -> str:
    found: list[str] = re.findall(pattern, patch.read_text(), re.MULTILINE)
    if len(found) != 1:
        sys.exit(f"{patch} must have exactly one line that matches {pattern}")
    return found[0]


def unit_of(build: Path, source: str) -> tuple[str, list[str]]:
    """The file that the build compiles `source` in, and the compiler with its options."""
    for command in json.loads((build / "compile_commands.json").read_text()):
        file = Path(command["file"])
        is_joined = file.is_relative_to(build) and file.is_file()
        if file == ROOT / source or (is_joined and f'#include "{source}"' in file.read_text()):
            words = shlex.split(command["command"])
            options = [w for w in words if w.startswith(("-D", "-I", "-std", "-m", "-fsanitize="))]
            options += [f"-isystem{path}" for w, path in zip(words, words[1:]) if w == "-isystem"]
            return str(file) if is_joined else source, [words[0], *options]
    sys.exit(f"{build} does not compile {source}")


def write_patched_copy(patch: Path, scratch: Path) -> str:
    """Returns the source's path, which is the same in the project and in `scratch`."""
    source = field(r"^\+\+\+ b/(\S+)$", patch)
    (scratch / source).parent.mkdir(parents=True)
    subprocess.run(["patch", "--batch", "--forward", "--fuzz=0", "--input", patch,
                    "--output", scratch / source, ROOT / source], check=True)
    return source


def check_patches() -> int:
    patches = sorted(ROOT.glob("tests/sim/**/planted/*.patch"))
    if not patches:
        sys.exit("tests/sim has no patch in a folder named planted")
    stale = []
    for patch in patches:
        try:
            with tempfile.TemporaryDirectory() as scratch:
                write_patched_copy(patch, Path(scratch))
        except subprocess.CalledProcessError:
            stale.append(patch.relative_to(ROOT))
    for patch in stale:
        print(f"{patch} does not apply. To make it again, see tests/sim/planted/README.md")
    return 1 if stale else 0


def build_simulator(build: Path, patch: Path, scratch: Path) -> Path:
    source = write_patched_copy(patch, scratch)
    unit, (compiler, *options) = unit_of(build, source)
    subprocess.run([compiler, f"-iquote{scratch}", *options, "-w", "-c", unit, "-o", "planted.o"],
                   cwd=scratch, check=True)
    # The new object comes before the libraries, so the linker leaves out the one that it replaces.
    simulator = SIMULATORS[str(patch.parent.relative_to(ROOT))]
    link = subprocess.check_output(["ninja", "-t", "commands", "-s", simulator], cwd=build,
                                   text=True)
    program = scratch / "etcdd_sim"
    output = shlex.join([str(scratch / "planted.o"), "-o", str(program)])
    subprocess.run(link.replace(f"-o {simulator} ", output + " "), shell=True, cwd=build,
                   check=True)
    return program


def main() -> int:
    if sys.argv[1:] == ["check"]:
        return check_patches()
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    build, patch = (Path(word).resolve() for word in sys.argv[1:])
    finding = field(r"^Finding: (.+)$", patch)
    with tempfile.TemporaryDirectory() as scratch:
        program = build_simulator(build, patch, Path(scratch))
        search = SEARCHES.get(str(patch.parent.relative_to(ROOT)), SEEDS)
        said = subprocess.run([program, *search, "--stop-at-failure"],
                              stdout=subprocess.PIPE, text=True, check=False).stdout
    print(said)
    if re.search(f"FAILED: .*({finding})", said):
        return 0
    print(f"the simulator did not report: {finding}")
    return 1


if __name__ == "__main__":
    sys.exit(main())
