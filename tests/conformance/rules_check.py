"""Does every test exist that rules.md and requests.md name, and has every RPC of the API a line
in the latter?"""

import pathlib
import re
import sys

HERE = pathlib.Path(__file__).resolve().parent
TESTS = HERE.parent
# Registered with ctest by our own functions; the first argument is the name.
_REGISTERED = re.compile(r"(?:add_test\(NAME|etcdd_test\(\s*NAME|etcdd_e2e_test\(NAME|"
                         r"conformance_script\()\s*(\w+)")


def known_tests():
    """Names of all tests: Suite.Name, script.test_method, and those of ctest."""
    names = set()
    for path in TESTS.rglob("*_test.cc"):
        code = path.read_text()
        names |= {f"{suite}.{name}" for suite, name in re.findall(
            r"^(?:TYPED_)?TEST(?:_F|_P)?\((\w+),\s*(\w+)\)", code, re.MULTILINE)}
    for path in TESTS.rglob("*_test.py"):
        names |= {f"{path.stem}.{method}"
                  for method in re.findall(r"^    def (test_\w+)", path.read_text(), re.MULTILINE)}
    for path in TESTS.rglob("CMakeLists.txt"):
        names |= set(_REGISTERED.findall(path.read_text()))
    return names


def rows(text):
    """(first cell, names in the last cell, last cell) of each row that names a rule or an RPC."""
    for line in text.splitlines():
        cells = [cell.strip() for cell in line.strip("|").split("|")]
        if re.fullmatch(r"[A-Z]+-\d{3}|`\w+\.\w+`", cells[0]):
            yield cells[0].strip("`"), re.findall(r"`([\w.]+)`", cells[-1]), cells[-1]


def problems_of(where, text, known):
    problems = []
    for subject, named, cell in rows(text):
        problems += [f"{where}: {subject}: there is no test {name}"
                     for name in named if name not in known]
        if not named and not cell.startswith("—"):
            problems.append(f"{where}: {subject} has no test and no reason")
    return problems


def rpcs():
    """Service.Method of every RPC of the API."""
    facts = (HERE / "testdata" / "grpc-services.tsv").read_text().splitlines()[1:]
    return {".".join((line.split("\t")[0].split(".")[-1], line.split("\t")[1])) for line in facts}


def main():
    known = known_tests()
    rules = (HERE / "rules.md").read_text()
    page = (HERE / "requests.md").read_text()
    problems = problems_of("rules.md", rules, known) + problems_of("requests.md", page, known)
    listed = {subject for subject, _, _ in rows(page)}
    problems += [f"requests.md: {name} has no line" for name in sorted(rpcs() - listed)]
    print("\n".join(problems) or f"{sum(1 for _ in rows(rules))} rules, {len(listed)} RPCs")
    return 1 if problems else 0


if __name__ == "__main__":
    sys.exit(main())
