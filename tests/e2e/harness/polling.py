"""Waits for something that a test can only ask for again and again."""

import time

import member
import out_of_time


class Timeout(AssertionError):
    """What a test has waited for has not happened."""


class _Unanswered(Timeout, out_of_time.NoAnswer):
    """Each try has failed for lack of an answer. Any result may have been a wrong one."""


def until(what, ask, seconds=member.PATIENCE_SECONDS, *, holds=bool, pause_seconds=0.05,
          ignored=()):
    """Returns the first result of `ask()` that `holds` accepts; by default, the first true one.

    An exception of the types `ignored` counts as a result that it does not accept. After `seconds`
    it raises Timeout with `what` and the last result. `what` is a text, or a function that makes
    the text at that time.
    """
    over = member.deadline(seconds)
    kind = _Unanswered
    while True:
        try:
            last = ask()
            if holds(last):
                return last
        except ignored as error:
            last = error
        if not out_of_time.is_unanswered(last):
            kind = Timeout
        if over():
            text = what() if callable(what) else what
            raise kind(f"not within {seconds} s: {text}\nlast result: {last}")
        time.sleep(pause_seconds)


def result_or_none(ask, seconds, **options):
    """Like `until`, for measurements in which it is no failure if the time runs out."""
    try:
        return until("a result", ask, seconds, **options)
    except Timeout:
        return None


def insist(action, seconds=member.PATIENCE_SECONDS):
    """Repeats an action until its assertions hold, and returns its result."""
    return until("an action without a failure", action, seconds, holds=lambda _: True,
                 pause_seconds=0.3, ignored=AssertionError)
