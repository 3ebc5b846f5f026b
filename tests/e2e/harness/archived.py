"""Waits until the continuous backup has a revision.

    await_archived(restorable_by(*members), revision)
    await_archived(listed_on(machine, "--env-file /etc/default/etcdd"), revision)

A source is a function that returns how far the archive reaches: a revision for each member that
reports one, or for each restorable span. The other functions of this module make sources.
"""

import re

import member
import polling
from http_pages import fetch, metric

_RESTORABLE = "restorable_from_timestamp_seconds"


def await_archived(source, goal, *, exactly=False, seconds=member.PATIENCE_SECONDS,
                   pause_seconds=0.05):
    """Waits until the source reports `goal` or more. Use `exactly` if another timeline of the
    archive may be further already."""
    polling.until(f"the archive reaches {goal}", source, seconds, pause_seconds=pause_seconds,
                  holds=lambda ends: any(end == goal if exactly else end >= goal for end in ends))


def _by_metrics(members, *required):
    def source():
        pages = [fetch(m.port, "/metrics")[2] for m in members]
        return [metric(page, "etcdd_backup_revision") for page in pages
                if all(metric(page, "etcdd_backup_" + name) for name in required)]
    return source


def uploaded_by(*members):
    """The metrics of these members. The archive may still lack a base backup."""
    return _by_metrics(members)


def restorable_by(*members):
    """The metrics of the member that uploads, once the archive has a base backup."""
    return _by_metrics(members, _RESTORABLE)


def verified_by(*members):
    """Like `restorable_by`, once a restore test has passed too."""
    return _by_metrics(members, _RESTORABLE, "last_proof_timestamp_seconds")


def listed_by(run, *arguments):
    """`run(*arguments)` returns what `etcddutl backup list` prints."""
    return lambda: [int(end) for end in re.findall(r"restorable +from .* to revision (\d+) ",
                                                   run(*arguments))]


def listed_on(machine, archive):
    """The list on a machine of the manual; one that fails counts as empty. `archive` is a URL, or
    the flag that names a file of settings."""
    return listed_by(lambda: machine.run(f"etcddutl backup list {archive}")[1])
