"""What a seed decides about a run. Every server gets the same for the same seed."""

import dataclasses
import random

# Seeds take these rows in turn, so any three cover each range. A row has the seconds of the
# accident, of the short deadline and of the long one. A member's request timeout is 7 s.
_RANGES = (((2, 8), (2, 3), (20, 40)),
           ((8, 20), (4, 5), (40, 60)),
           ((20, 40), (3, 4), (10, 20)))
# Longer than the clients' periods. The longest is that of a session's keepalives, 3.3 s.
_PHASE_SECONDS = 0, 4
NO_DEADLINE = 0


@dataclasses.dataclass(frozen=True)
class Plan:
    seed: int
    seconds: float                # of the accident
    phase: float                  # seconds by which the accident is put off
    deadlines: tuple[float, ...]  # each call draws one of them


def draw(seed, limits=(2, 40)):
    """`limits` are the shortest and the longest duration that the accident allows."""
    source = random.Random(f"plan {seed}")
    seconds, short, long, phase = (round(source.uniform(*span), 1) for span in (
        *_RANGES[(seed - 1) % len(_RANGES)], _PHASE_SECONDS))
    return Plan(seed, min(max(seconds, limits[0]), limits[1]), phase, (short, long, NO_DEADLINE))
