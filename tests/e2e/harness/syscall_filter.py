"""Runs a program under a seccomp filter: Member(prefix=syscall_filter.prefix("kill", "linkat"))."""

import errno
import os
import sys

import seccomp


def prefix(action, *rules):
    """`action` is "kill" or the name of an errno. A rule is a system call, optionally with a
    condition on one argument: "socket:0=10" matches if the first argument is 10."""
    return [sys.executable, __file__, action, ",".join(rules)]


def main(action, rules, *command):
    outcome = seccomp.KILL_PROCESS if action == "kill" else seccomp.ERRNO(getattr(errno, action))
    made = seccomp.SyscallFilter(seccomp.ALLOW)
    for rule in rules.split(","):
        call, *conditions = rule.split(":")
        pairs = (map(int, condition.split("=")) for condition in conditions)
        made.add_rule(outcome, call, *(seccomp.Arg(n, seccomp.EQ, value) for n, value in pairs))
    made.load()
    os.execvp(command[0], command)


if __name__ == "__main__":
    main(*sys.argv[1:])
