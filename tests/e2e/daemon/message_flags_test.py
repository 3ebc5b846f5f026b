"""A message names only flags that its reader's program has.

The messages come from the sources, and the flags from each program. A flag belongs to the command
that the message names before it. Otherwise it belongs to a program that prints the message. Every
message may name a member's flags, since its reader has a member.
"""

import functools
import re
import subprocess
import unittest
from collections.abc import Iterator
from pathlib import Path

import backup_case
import member

ROOT = Path(__file__).resolve().parents[3]
RESTORES = ["etcddutl restore", "etcddutl backup restore"]
PROXIES = ["etcdd gateway start", "etcdd grpc-proxy start"]
# The beginning of a path -> who prints its messages besides a member. The longest one counts.
PRINTED_BY = {
    "cmd/etcdd/": PROXIES,
    "server/proxy/": PROXIES,
    "server/health/": ["etcddutl doctor"],
    "server/health/advice": ["etcddutl failover", "etcddutl backup lost-writes"],
    "server/health/answers": RESTORES,
    "server/backup/backup_file": ["etcddutl snapshot restore"],
    "server/backup/interop/import_etcd": RESTORES,
    "server/backup/replay/": RESTORES,  # WithMemberFlags rewords them for a member
    "server/lifecycle/failover/command": ["etcddutl failover"],
    "cmd/etcddutl/": ["etcddutl"],
    "cmd/etcddutl/archive/": ["etcddutl backup"],
    "cmd/etcddutl/audit_": ["etcddutl audit"],
    "cmd/etcddutl/cluster/": ["etcddutl cluster"],
    "cmd/etcddutl/console/": ["etcddutl console"],
    "cmd/etcddutl/doctor/": ["etcddutl doctor"],
    "cmd/etcddutl/failover_": ["etcddutl failover"],
    "cmd/etcddutl/init/": ["etcddutl init"],
    "cmd/etcddutl/init/next_steps": ["etcddutl init", "etcddutl cluster apply"],
    "cmd/etcddutl/migrate/": ["etcddutl migrate-cluster"],
    "cmd/etcddutl/rescue_": ["etcddutl check", "etcddutl salvage"],
    "cmd/etcddutl/resize_": ["etcddutl resize"],
    "cmd/etcddutl/restore_": RESTORES,
    "cmd/etcddutl/set_aside_": ["etcddutl set-aside"],
    "cmd/etcddutl/top_": ["etcddutl top"],
    "cmd/etcddutl/undo/": ["etcddutl undo"],
    "cmd/etcddutl/undo/lost/": ["etcddutl backup lost-writes"],
    "cmd/etcddutl/usage/": ["etcddutl du", "etcddutl quota"],
}
# A flag of etcd 3.5; a misspelling in an error of etcd, which etcdd repeats; flags of systemctl,
# dpkg-deb and kubeadm.
OF_OTHERS = {"--enable-v2", "--log-rotate-config-json", "--no-block", "--field", "--patches"}
# Comments, raw strings, strings, characters, and the end of a statement.
TOKEN = re.compile(r'//[^\n]*|R"\(((?s:.*?))\)"|"((?:[^"\\\n]|\\.)*)"|\'(?:[^\'\\\n]|\\.)\'|;')
FLAG = re.compile(r"(?<![\w-])--[a-z][a-z0-9-]*[a-z0-9](?![\w*-])")
COMMAND = re.compile(r"`([^`]+)`|\b((?:etcddutl|etcdctl) [^`.;,\n]*)")


def printed(*words: str) -> str:
    programs = {"etcdd": member.etcdd_binary(), "etcddutl": backup_case.utl_binary()}
    return subprocess.run([programs.get(words[0], words[0]), *words[1:]], check=False, text=True,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT).stdout


@functools.cache
def subcommands(command: str) -> list[str]:
    offered = printed("etcddutl", "__complete", command + " ").split()
    return [] if command.endswith("completion") else [word for word in offered if word[0] != "-"]


@functools.cache
def flags_of(command: str) -> set[str]:
    """A command of etcddutl also has the flags of its subcommands."""
    if not command.startswith("etcddutl"):
        return set(FLAG.findall(printed(*command.split(), "--help"))) | {"--help"}
    return set(printed("etcddutl", "__complete", command + " --").split()).union(
        *(flags_of(f"{command} {word}") for word in subcommands(command)))


def command_in(line: str) -> str | None:
    """The program and the subcommands at its beginning; None for a program that is not ours."""
    words = line.split()
    if words[:1] == ["etcdctl"]:
        return re.match(r"[a-z]+(?: [a-z]+)*", line)[0]  # type: ignore[index]
    command = "etcddutl"
    for word in words[words[:1] == ["etcddutl"]:]:
        if word not in subcommands(command):
            break
        command += " " + word
    return command if command != "etcddutl" else None


def messages(source: str) -> Iterator[str]:
    """The literals of each statement. A blank stands for whatever separates two of them."""
    text, end = "", 0
    for token in TOKEN.finditer(source):
        literal = token[1] or token[2]
        if token[0] == ";":
            yield text
            text = ""
        elif literal and not re.fullmatch(r"\s*--\S+\s*", literal):  # no message, but a flag's name
            text += (" " if source[end:token.start()].strip() else "") + literal
            end = token.end()


def foreign_flags(path: str, source: str) -> Iterator[str]:
    place = max((one for one in PRINTED_BY if path.startswith(one)), key=len, default="")
    own = OF_OTHERS.union(flags_of("etcdd"), *map(flags_of, PRINTED_BY.get(place, [])))
    for text in messages(source):
        text = text.replace("\\n", "\n")
        for match in COMMAND.finditer(text):
            line = match[1] or match[2]
            command = command_in(line) if FLAG.search(line) else None
            if command:
                yield from (f"{command} {flag}" for flag in FLAG.findall(line)
                            if flag not in flags_of(command))
            if command or match[1] and not match[1].startswith("-"):
                text = text.replace(line, "")
        yield from (flag for flag in FLAG.findall(text) if flag not in own)


class MessageFlagsTest(unittest.TestCase):

    def test_each_flag_exists(self) -> None:
        found = [f"{path.relative_to(ROOT)}: {flag}"
                 for folder in ("cmd/etcdd", "cmd/etcddutl", "mvcc", "server", "snap", "wal")
                 for path in sorted((ROOT / folder).rglob("*")) if path.suffix in (".cc", ".h")
                 for flag in foreign_flags(str(path.relative_to(ROOT)), path.read_text("utf-8"))]
        self.assertFalse(found, "\n".join(["correct the message or PRINTED_BY:", *found]))

    def test_a_foreign_flag_is_found(self) -> None:
        source = '''Say("give --timeline or --name"); Say("run `etcddutl backup accept-loss ", url,
                    " --timeline T --dry-run`"); Say("`etcdctl member add m --learner --vote`");'''
        self.assertEqual(list(foreign_flags("server/a.cc", source)), [
            "--timeline", "etcddutl backup accept-loss --timeline", "etcdctl member add m --vote"])
        self.assertFalse(list(foreign_flags("cmd/etcddutl/undo/a.cc", 'Say("give --timeline");')))


if __name__ == "__main__":
    unittest.main(module="__main__")
