"""Rule numbers, pages and decisions that a text names must exist: the rules in docs/spec, bugs
of raft libraries in tests/raft/rules.md, decisions in docs/architecture.md and docs/adr."""

import posixpath
import re
from collections.abc import Iterator
from typing import Any

BEHAVIOUR = "docs/spec/behaviour.md"
RAFT_RULES = "tests/raft/rules.md"
ARCHITECTURE = "docs/architecture.md"

_DEFINED_RULE = re.compile(r"^- ([A-Z]+)-(\d{3}) ", re.MULTILINE)
# KV-071, and what follows in KV-071..075 and KV-015, 027, 030.
_RULE = re.compile(r"\b([A-Z]+)-(\d{3})\b((?:(?:\.\.|, )\d{3}\b)*)")
_RAFT_BUG = re.compile(r"\bR(\d{1,2})\b")
# A file's name, with folders or without, that no path of a script or a URL stands in front of.
_PAGE = re.compile(
    r"(?<![\w./$*}:-])((?:[\w.-]+/)*[\w-][\w.-]*\.(?:md|tsv))\b(?: sections? (\d+))?")
_SOURCE = re.compile(r"(?<![\w./$*}:<-])((?:[\w.-]+/)+[\w-]+\.(?:h|cc|py|sh|proto|service))\b")
_ADR = re.compile(r"\bADR (\d{4})\b|\badr/(\d{4})\b")
_DECISION = re.compile(r"architecture\.md (D\d+)\b")
_LINK = re.compile(r"\]\(([^)\s#:]+)(?:#[^)\s]*)?\)")

# A page with a heading in quotes behind a comma, and a link to a heading.
_HEADING = re.compile(r'([\w./-]+\.md)[`)]*,\s+"([^"]+)"')
_ANCHOR = re.compile(r"\]\(([^)\s#:]*)#([^)\s]+)\)")


class _Index:
    """What there is to refer to."""

    def __init__(self, tree: Any) -> None:
        self.files = tree.files
        texts = {source.path: source.text for source in tree.sources}
        self.texts = texts
        self.rules = {"-".join(pair) for pair in _DEFINED_RULE.findall(texts.get(BEHAVIOUR, ""))}
        self.chapters = {rule.split("-")[0] for rule in self.rules}
        self.raft_bugs = set(re.findall(r"^\| R(\d+) ", texts.get(RAFT_RULES, ""), re.MULTILINE))
        self.decisions = set(re.findall(r"^\| (D\d+) ", texts.get(ARCHITECTURE, ""), re.MULTILINE))
        self.adrs = {name[9:13] for name in self.files if name.startswith("docs/adr/")}

    def pages(self, name: str) -> list[str]:
        """Files of this name, which may begin with any of their folders."""
        name = re.sub(r"^(?:\.\.?/)+", "", name)
        return [path for path in self.files if path == name or path.endswith("/" + name)]

    def has_section(self, name: str, number: str) -> bool:
        heading = re.compile(rf"^## {number}\. ", re.MULTILINE)
        return any(heading.search(self.texts.get(path, "")) for path in self.pages(name))

    def headings(self, paths: list[str]) -> list[str]:
        return [heading for path in paths
                for heading in re.findall(r"^#+ (.*)", self.texts.get(path, ""), re.MULTILINE)]


def _missing_headings(source: Any, index: _Index) -> Iterator[tuple[int, str]]:
    for match in _HEADING.finditer(source.text):
        pages = index.pages(match.group(1))
        wanted = re.sub(r"\s+(?:(?://|#) )?", " ", match.group(2))
        if pages and not any(wanted in heading for heading in index.headings(pages)):
            yield match.start(), f'{match.group(1)} has no heading "{wanted}"'
    for match in _ANCHOR.finditer(source.text if source.path.endswith(".md") else ""):
        name, anchor = match.groups()
        path = posixpath.normpath(posixpath.join(source.folder, name)) if name else source.path
        anchors = [re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-")
                   for heading in index.headings([path])]
        if path in index.texts and anchor not in anchors:
            yield match.start(), f"{path} has no heading #{anchor}"


def _missing(source: Any, index: _Index) -> Iterator[tuple[int, str]]:
    """(position, text) of each reference that leads nowhere."""
    for match in _RULE.finditer(source.text):
        chapter, first, others = match.groups()
        for number in [first] + re.findall(r"\d{3}", others):
            if chapter in index.chapters and f"{chapter}-{number}" not in index.rules:
                yield match.start(), f"{chapter}-{number}: no such rule in {BEHAVIOUR}"
    for match in _PAGE.finditer(source.text):
        name, section = match.groups()
        if not index.pages(name):
            yield match.start(), f"{name}: no such page"
        elif section and not index.has_section(name, section):
            yield match.start(), f"{name} has no section {section}"
    for match in _ADR.finditer(source.text):
        if (match.group(1) or match.group(2)) not in index.adrs:
            yield match.start(), f"{match.group(0)}: no such decision in docs/adr"
    for match in _DECISION.finditer(source.text):
        if match.group(1) not in index.decisions:
            yield match.start(), f"{match.group(1)}: no such decision in {ARCHITECTURE}"
    if source.path.startswith("raft/"):
        for match in _RAFT_BUG.finditer(source.text):
            if match.group(1) not in index.raft_bugs:
                yield match.start(), f"{match.group(0)}: not in {RAFT_RULES}"
    if source.path.endswith((".h", ".cc")):
        # Comments also name files of libraries, so only a header that has moved is sure to be ours.
        for match in _SOURCE.finditer(source.text):
            name = match.group(1)
            line = source.text[source.text.rfind("\n", 0, match.start()) + 1:match.start()]
            if "//" in line and name.endswith(".h") and not index.pages(name):
                for path in index.pages(posixpath.basename(name))[:1]:
                    yield match.start(), f"{name}: no such file; there is {path}"
    if source.path.endswith(".md"):
        for match in _SOURCE.finditer(source.text):
            if not index.pages(match.group(1)):
                yield match.start(), f"{match.group(1)}: no such file"
        for match in _LINK.finditer(source.text):
            target = posixpath.normpath(posixpath.join(source.folder, match.group(1)))
            if not any(path == target or path.startswith(target + "/") for path in index.files):
                yield match.start(), f"{match.group(1)}: the link leads nowhere"


def references(tree: Any) -> Iterator[tuple[str, int, str]]:
    index = _Index(tree)
    for source in tree.sources:
        for position, text in [*_missing(source, index), *_missing_headings(source, index)]:
            yield source.path, source.line_of(position), text
