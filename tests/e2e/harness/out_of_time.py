"""Tells a test that ran out of time from one that has seen a wrong answer.

A busy machine can cause the first kind, so tests/report repeats it. A wait that got answers, but
never the right one, is of the second kind: a lost write looks like that. So is a silent stream,
socket or process: a lost event or a missing refusal looks like that.
"""

import sys


class NoAnswer(AssertionError):
    """The time is over, and the test has seen nothing that could be wrong."""


def _grpc_status(error):
    """The code's name and the text of a failed unary call. Some tests run without grpc."""
    grpc = sys.modules.get("grpc")
    if grpc and isinstance(error, grpc.Call) and not hasattr(error, "__next__"):
        return error.code().name, error.details() or ""
    return None, ""


def _is_late(error):
    code, text = _grpc_status(error)
    return (isinstance(error, NoAnswer) or code == "DEADLINE_EXCEEDED"
            or (code == "UNAVAILABLE" and "timed out" in text))


def is_unanswered(result):
    """For one try of a wait, which may also meet a member that does not serve yet."""
    return _is_late(result) or _grpc_status(result)[0] == "UNAVAILABLE"


def explains(error):
    """A timeout during a cleanup must not hide the failure that has led there."""
    while error is not None:
        if not _is_late(error):
            return False
        error = error.__context__
    return True
