"""The commands of a page of the manual, and what the page says that they print."""

import dataclasses
import pathlib
import re

ROOT = pathlib.Path(__file__).resolve().parents[4]


@dataclasses.dataclass
class Command:
    """A command, or the content of a file (`is_file`)."""

    heading: str
    text: str
    is_file: bool = False
    printed: list = dataclasses.field(default_factory=list)
    used: bool = False

    def fault(self, code, output, may_fail=False):
        """How this result differs from what the page promises, or None."""
        lines = [" ".join(line.split()) for line in output.splitlines()]
        for printed in self.printed:
            pattern = ".*".join(map(re.escape, " ".join(printed.split()).split("...")))
            if not any(re.fullmatch(pattern, line) for line in lines):
                return f"no line matches: {printed}"
        # In a pipe, only the last command gives the exit code.
        failed = code != 0 or any(line.startswith("Error:") for line in lines)
        if not may_fail and failed != any(line.startswith("Error:") for line in self.printed):
            return f"exit code {code}"
        return None


def _blocks(text):
    """(heading, language, lines) of each block."""
    heading = ""
    pieces = (r"^#+ (?P<heading>.*)"
              r"|^(?P<indent> *)```(?P<language>\w*)\n(?P<fenced>(?:.*\n)*?) *```$"
              r"|(?<=\n)(?P<indented>(?: {4}.*\n)+)")
    for found in re.finditer(pieces, text, re.MULTILINE):
        if found["heading"]:
            heading = found["heading"]
            continue
        line_above = text[:found.start() - 1].rpartition("\n")[2]
        if found["indented"] and line_above and not line_above.startswith("#"):
            continue  # a paragraph in a list goes on
        lines = (found["indented"] or found["fenced"]).splitlines()
        indent = len(lines[0]) - len(lines[0].lstrip())
        language = "sh" if found["indented"] else found["language"]
        yield heading, language, [line[indent:] for line in lines]


def _is_unfinished(command):
    return command.endswith("\\") or ("<<EOF" in command and not command.endswith("\nEOF"))


def parse(text):
    """All commands and files of a page, in its order."""
    commands = []
    for heading, language, lines in _blocks(text):
        if language != "sh":
            commands.append(Command(heading, "\n".join(lines) + "\n", is_file=True))
            continue
        for line in lines:
            if commands and _is_unfinished(commands[-1].text):
                commands[-1].text += "\n" + line
            elif line.startswith("#> "):
                commands[-1].printed.append(line[3:])
            elif line.strip():
                commands.append(Command(heading, line))
    return commands


def switch_by_hand():
    """The commands that replace Debian's etcd on one machine without TLS: settings, then data."""
    commands = parse(read("docs/reference/migration-rules.md"))
    _, settings, switch = (command.text for command in commands
                           if command.heading in ("Migrate by hand", "Switch a member"))
    return settings, switch


def read(path):
    return (ROOT / path).read_text("utf-8")
