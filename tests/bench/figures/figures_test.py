#!/usr/bin/python3 -B
"""Writes made-up results into copies of the real pages. No server runs."""

import os
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path
from xml.etree import ElementTree

import comparison
import pages
import results
import tables
from results import Record
from sections import SECTIONS

_HERE = Path(__file__).resolve().parent
_ROOT = _HERE.parents[2]
_GIB = 1 << 30


def _cost(row: str, server: str, rate: float, cpu_us: float = 7.54) -> Record:
    return {"row": row, "server": server, "rate": rate, "cpu_us": cpu_us}


def _run(server: str, nodes: int, **more: object) -> Record:
    return {"row": str(nodes), "server": server, "nodes": nodes, "held": 1, "seconds": 2,
            "kill_at_s": 1, "failover_s": 0.5, "writes_offered_per_s": 5000,
            "writes_reached_per_s": 5000, "write_p99_ms": 60, "event_p99_ms": 61,
            "write_max_ms": 300, "failover_pause_s": 0.125, "members_cores": 0.9,
            "member_resident_bytes": 2.1 * _GIB, "member_disk_bytes": 5.9 * _GIB,
            "series": [{"second": 0, "writes": 5000, "write_p99_ms": 60}], **more}


class FiguresTest(unittest.TestCase):
    def setUp(self) -> None:
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory()))
        (self.root / "docs").mkdir()
        for page in pages.PERFORMANCE, pages.README:
            shutil.copy(_ROOT / page, self.root / page)
        self.files = 0

    def store(self, section: str, records: list[Record], version: str = "9.1") -> None:
        self.files += 1
        (self.root / section).mkdir(exist_ok=True)
        results.store(self.root / section / f"{self.files:03}.json", version,
                      {"etcd": "3.7.9", "etcdd": version, "earlier": "0.77"}, records)

    def write(self) -> list[str]:
        return pages.write(self.root, {name: results.Results(self.root / name)
                                       for name in SECTIONS})

    def page(self, name: str = pages.PERFORMANCE) -> str:
        return (self.root / name).read_text("utf-8")

    def test_every_table_is_written_and_the_prose_stays(self) -> None:
        def prose() -> list[str]:
            return [line for line in (self.page() + self.page(pages.README)).splitlines()
                    if not line.startswith(("|", "Measured with"))]

        fields = ["rate", "plain_rate", "cpu_us", "plain_cpu_us", "p50_us", "p99_us", "p50_ms",
                  "p99_ms", "careless_rate", "failed", "ms", "puts/s", "p99 ms",
                  "disk bytes a byte", "python failed", "lost", "sessions",
                  *(f"{client} {figure}" for client in ("go-all", "go-one", "kube-all", "kube-one")
                    for figure in ("failed", "slow", "exited"))]
        for section, rows in {
                "disk": tables.DISK, "careless": tables.CARELESS, "costs": tables.COSTS,
                "one-member": tables.ONE_MEMBER, "failover": ["failover"], "broken": tables.BROKEN,
                "broken-kubernetes": tables.BROKEN_KUBERNETES,
                "broken-proxy": tables.BROKEN_PROXY, "leases": tables.LEASES,
                "backup": ["backup-256-objects", "backup-10000-objects", "audit"]}.items():
            self.store(section, [{"row": row, "server": server, **dict.fromkeys(fields, value)}
                                 for row in rows for server, value in
                                 (("etcd", 4321), ("etcdd", 0 if "broken" in section else 12),
                                  ("earlier", 987654))])
        self.store("kubernetes", [_run("etcd", 100), _run("etcdd", 200), _run("earlier", 987654)])
        before = prose()
        self.assertEqual(self.write(), [])
        self.assertEqual(prose(), before)
        page = self.page()
        self.assertEqual(page.count("Measured with "), len(tables.PERFORMANCE))
        self.assertEqual(page.count("Measured with etcdd 9.1"), len(tables.PERFORMANCE))
        self.assertNotRegex(page, r"987,654|0\.77")
        self.assertIn("| | one | 4,321 / 0 | 4,321 / 0 | yes / no |\n", page)
        self.assertIn("| small puts | 4,321 / 4,321 | 12 / 12 | 4,321 (failed calls: 4,321)", page)
        self.assertIn("| has a stalled disk | 4,321 | 0 |\n", self.page(pages.README))
        self.assertIn("| the only member | 4,321 of 4,321 | 12 of 12 |\n", self.page(pages.README))
        for table in tables.PERFORMANCE:
            lines = page[page.index(f"| {table.header} |"):].partition("\n\n")[0].splitlines()
            self.assertEqual(len({line.count("|") for line in lines}), 1, table.header)
        for chart, text in (("rates", "4,321"), ("kubernetes-run", "this server held 200 nodes")):
            drawn = ElementTree.parse(self.root / f"docs/{chart}.svg")
            self.assertIn(text, [each.text for each in drawn.findall("{*}text")])
        self.write()
        self.assertEqual(self.page(), page)

    def test_without_results_nothing_changes(self) -> None:
        self.assertEqual(self.write(), [])
        self.assertEqual(self.page(), (_ROOT / pages.PERFORMANCE).read_text("utf-8"))
        self.assertEqual(list(self.root.glob("docs/*.svg")), [])

    def test_a_row_has_the_medians_of_its_last_build_and_a_missing_row_is_named(self) -> None:
        self.store("costs", [_cost(row, server, 1) for row in ("get", "page")
                             for server in ("etcd", "etcdd")], "9.0")
        self.store("costs", [_cost("get", "etcd", 1000), _cost("get", "etcdd", 9000)])
        self.store("costs", [_cost("get", "etcdd", 4000), _cost("get", "etcdd", 3000)])
        self.assertIn("costs: no result for 'event of 10 KB' in performance.md", self.write())
        self.assertIn("---|\n| linearizable get of 256 bytes | 1,000 | 4,000 | 7.5 | 7.5 |\n"
                      "| page of 500 x 10 KB | 1.0 | 1.0 | 7.5 | 7.5 |\n\n"
                      "Measured with etcdd 9.0 and 9.1, and etcd 3.7.9.\n", self.page())

    def test_kubernetes_runs_add_up_and_the_sizing_has_only_whole_runs(self) -> None:
        lost = {"server": "etcdd", "held": 0, "ended_early": "no member leads"}
        self.store("kubernetes", [_run("etcdd", 50000), {**lost, "row": "130000", "nodes": 130000}])
        self.store("kubernetes", [_run("etcdd", 50000, held=0, write_p99_ms=120,
                                       member_resident_bytes=3.2 * _GIB)])
        self.assertEqual(self.write(), ["kubernetes: no result for '130,000' in performance.md"])
        self.assertIn("| this server | 50,000 | 1 of 2 | 5,000 | 60 to 120 | 61 | 300 | 125 |\n"
                      "| this server | 130,000 | 0 of 1; 1 ended early | | | | | |\n", self.page())
        self.assertIn("---|\n| 50,000 | 0.30 | 3.2 / 5.9 | 2 | 7 | 30 | 8 |\n\n", self.page())

    def test_a_page_without_the_table_is_named(self) -> None:
        (self.root / pages.PERFORMANCE).write_text("# Performance\n")
        self.store("failover", [{"row": "failover", "server": "etcd", "ms": 1}])
        self.assertRegex(self.write()[0], "has no table with the header 'server . median")

    def test_the_comparison_marks_losses_above_five_percent(self) -> None:
        self.store("costs", [_cost("get", "earlier", 100, 10), _cost("get", "etcdd", 94, 10.4),
                             _cost("page", "earlier", 100, 10), _cost("page", "etcdd", 120, 10.6),
                             _cost("event", "etcdd", 1)])
        self.assertEqual(
            list(comparison.lines(SECTIONS["costs"], results.Results(self.root / "costs"))),
            ["get: rate 100 -> 94 (-6.0%) WORSE; cpu_us 10 -> 10.4 (+4.0%)",
             "page: rate 100 -> 120 (+20.0%); cpu_us 10 -> 10.6 (+6.0%) WORSE"])

    def test_a_failed_section_loses_nothing_and_a_quick_run_writes_only_copies(self) -> None:
        broken = self.root / "server"
        broken.write_text('#!/bin/sh\n[ "$1" = --version ] && echo "etcd Version: 1"\n')
        broken.chmod(0o755)
        (self.root / "quick").mkdir()
        self.store("quick/costs", [_cost("get", "etcd", 1), _cost("get", "etcdd", 987654)])
        done = subprocess.run(
            [_HERE / "figures.py", "--quick", "--results", self.root, "--sections", "one-member"],
            env={**os.environ, "ETCD": str(broken), "ETCDD": str(broken), "BENCH": "/no/such"},
            capture_output=True, text=True, check=False)
        self.assertEqual(done.returncode, 1)
        self.assertIn("one-member: all ended with exit code 1", done.stderr)
        self.assertIn("987,654", self.page("quick/" + pages.PERFORMANCE))
        self.assertNotIn("987,654", (_ROOT / pages.PERFORMANCE).read_text("utf-8"))


if __name__ == "__main__":
    unittest.main()
