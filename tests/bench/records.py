"""The option --records of the benchmarks: their results for programs, as lines of JSON."""

import argparse
import json
import pathlib
from typing import Iterable, Mapping


def add_option(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--records", type=pathlib.Path, metavar="FILE",
                        help="add a line of JSON for each round of each finished row")


def add(path: pathlib.Path | None, row: str, server: str,
        rounds: Iterable[Mapping[str, object]]) -> None:
    if path:
        with path.open("a", encoding="utf-8") as file:
            for figures in rounds:
                print(json.dumps({"row": row, "server": server, **figures}), file=file)
