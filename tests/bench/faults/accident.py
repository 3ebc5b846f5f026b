"""The steps that every accident has."""

import time

LEADER, FOLLOWER = "leader", "follower"


class Accident:
    """The first line of a subclass's docstring describes its row in `--list`."""

    roles = (LEADER, FOLLOWER)  # of the victim, when the accident begins
    breaks_one_member = True    # so the goal for a Go client with all endpoints applies
    seconds = (2, 40)           # the shortest and the longest duration that `verify` allows
    peer_scheme = "http"

    def __init__(self, scene):
        self.scene = scene
        self.victim = scene.victim
        self.began = None
        self.prelude_seconds = 0  # after `began`; they do not count toward the drawn duration

    def configure(self):
        """Runs before the members start."""

    def prepare(self):
        """Runs before the clients start."""

    def begin(self):
        self.began = time.time()
        self.strike()

    def strike(self):
        """Breaks the victim. It sets `began` again if its first steps do no harm yet."""
        raise NotImplementedError

    def verify(self):
        """Runs before the repair. Raises SetupFailure unless the accident has taken effect."""
        raise NotImplementedError

    def remove_cause(self):
        """Undoes strike()."""

    def repair(self):
        self.remove_cause()
        self.scene.launch_stopped()
