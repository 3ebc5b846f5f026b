"""Compares the medians of this build with those of the earlier one."""

from typing import Iterator

from results import EARLIER, OURS, Results
from sections import Section

_LOSS_MAX = 0.05


def lines(section: Section, results: Results) -> Iterator[str]:
    """One for each row that has both builds."""
    for row in results.rows:
        cells = []
        for field in section.rates + section.costs:
            old, new = (results.median(row, server, field) for server in (EARLIER, OURS))
            if old is None or new is None:
                continue
            loss = old - new if field in section.rates else new - old
            cells.append(f"{field} {old:,.6g} -> {new:,.6g}"
                         + (f" ({new / old - 1:+.1%})" if old else "")
                         + (" WORSE" if loss > _LOSS_MAX * old else ""))
        if cells:
            yield f"{row}: {'; '.join(cells)}"
