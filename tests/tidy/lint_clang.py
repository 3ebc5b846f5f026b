"""The checks that parse C++: clang-tidy, the analysis of locks, and compiling a source alone."""

import re
import tempfile
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import partial

from lint_cache import ROOT, Cache, Check, complaint_of
from lint_packs import packs

SYNTAX = ["clang++", "-fsyntax-only", "-Wno-everything"]
# clang-tidy reports an error of the compiler in any file, whatever its header filter says.
LOCKS = "-Werror=thread-safety"
# In a command, this stands for the temporary file that includes the sources of a pack.
JOINED = "<joined>"


@dataclass
class Clang:
    cache: Cache
    flags: dict[str, list[str]]
    includes: dict[str, set[str]]
    tracked: set[str]
    new: set[str]

    def checks(self, chosen: set[str], with_locks: set[str]) -> Iterator[Check]:
        """Checks the chosen sources and headers. The analysis of locks shares clang-tidy's parse
        where it can."""
        tidied = chosen & self.new & set(self.includes)
        for header in sorted(chosen & self.new - self._inputs(list(tidied))):
            if header.endswith(".h"):
                # Another source brings the header to clang-tidy, and instantiates its templates.
                users = [path for path, files in self.includes.items() if header in files]
                if users:
                    tidied.add(min(users))
                else:
                    yield partial(str, f"no source includes {header}, so no linter can read it\n")
        for pack in self._packs(tidied):
            yield partial(self._check_pack, self._tidy_command, pack)
        for pack in self._packs(chosen & with_locks - tidied):
            yield partial(self._check_pack, self._locks_command, pack)

    def check_alone(self, path: str) -> str:
        complaint = self.cache.run([*SYNTAX, *self.flags[path], path], self.includes[path])
        return complaint and f"{path} does not compile alone. Include what it uses.\n{complaint}"

    def _packs(self, sources: set[str]) -> list[list[str]]:
        """The flags of a pack's sources differ only in the folders of headers."""
        groups: dict[tuple[object, ...], list[str]] = {}
        for path in sorted(sources):
            flags = [flag for flag in self.flags[path] if not flag.startswith(("-I", "-isystem"))]
            groups.setdefault((path.startswith("tests/"), *flags), []).append(path)
        ours = {path: self.includes[path] & self.tracked for path in sources}
        return [pack for paths in groups.values() for pack in packs(paths, ours)]

    def _inputs(self, pack: list[str]) -> set[str]:
        return {file for path in pack for file in self.includes[path]}

    def _pack_flags(self, pack: list[str]) -> list[str]:
        flags = dict.fromkeys(flag for path in pack for flag in self.flags[path])
        return [*flags, "-ferror-limit=0", *([] if pack[0].startswith("tests/") else [LOCKS])]

    def _locks_command(self, pack: list[str]) -> list[str]:
        return [*SYNTAX, *self._pack_flags(pack), JOINED]

    def _tidy_command(self, pack: list[str]) -> list[str]:
        own_headers = {path.removesuffix(".cc") + ".h" for path in pack if path in self.new}
        shown = "|".join(map(re.escape, sorted(self._inputs(pack) & (self.new | own_headers))))
        return ["clang-tidy", "--quiet", "--config-file=.clang-tidy",
                f"--header-filter=/({shown})$", JOINED, "--", *self._pack_flags(pack)]

    def _check_pack(self, command_of: Callable[[list[str]], list[str]], pack: list[str]) -> str:
        command = command_of(pack)

        def check() -> str:
            with tempfile.NamedTemporaryFile("w", suffix=".cc") as joined:
                joined.writelines(f'#include "{ROOT / path}"\n' for path in pack)
                joined.flush()
                complaint = complaint_of([word.replace(JOINED, joined.name) for word in command])
            if not complaint or len(pack) == 1:
                return complaint
            # A name of one source may clash with another's, so only a source alone can fail.
            suspects = self._suspects(pack, complaint)
            if 0 < len(suspects) < len(pack):
                others = [path for path in pack if path not in suspects]
                return (self._check_pack(command_of, suspects)
                        or self._check_pack(command_of, others))
            half = len(pack) // 2
            return (self._check_pack(command_of, pack[:half])
                    + self._check_pack(command_of, pack[half:]))

        return self.cache.run(command, {".clang-tidy", *self._inputs(pack)}, check)

    def _suspects(self, pack: list[str], complaint: str) -> list[str]:
        """For each of our files with an error, the first source that reads it."""
        files = re.findall(rf"^{re.escape(str(ROOT))}/(.+?):\d+:\d+: error", complaint, re.M)
        readers = [[path for path in pack if file in self.includes[path]]
                   for file in self.tracked.intersection(files)]
        return sorted({paths[0] for paths in readers if paths})
