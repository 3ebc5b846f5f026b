"""The slow writes of a run of kubernetes.py, each with what the probes and the logs say of it."""

import collections
import datetime

import probes

# An overloaded run has hundreds of stalls. Threads and logs are kept for the longest ones.
_DETAILED_STALLS = 10
_DETAILED_SECONDS = 5
_LOG_LINES = 20
_LOG_MARGIN_SECONDS = 1


def timed_log(member: str, lines: list, began_epoch_s: float) -> list:
    """A member's log lines from the beginning of the run on, each with its second."""
    def second(line: dict) -> float:
        return round(datetime.datetime.fromisoformat(line["ts"]).timestamp() - began_epoch_s, 2)

    timed = ({**line, "member": member, "second": second(line)} for line in lines if "ts" in line)
    return [line for line in timed if line["second"] >= 0]


def _is_warning(line: dict) -> bool:
    return line["level"] not in ("debug", "info")


def count_warnings(log: list) -> dict:
    return dict(collections.Counter(line["msg"] for line in log if _is_warning(line)).most_common())


def find(series: list) -> list:
    """Seconds in a row that have slow writes make one stall. Its time is its longest write's."""
    stalls, previous = [], None
    for second in (s for s in series if "slow_writes" in s):
        if previous != second["second"] - 1:
            stalls.append({"writes": 0, "longest_ms": 0})
        previous = second["second"]
        stalls[-1]["writes"] += second["slow_writes"]
        if second["slowest_write_ms"] > stalls[-1]["longest_ms"]:
            stalls[-1].update(second=second["slowest_write_at_s"],
                              longest_ms=second["slowest_write_ms"])
    return stalls


def explain(stalls: list, findings: probes.Findings, log: list) -> None:
    for rank, stall in enumerate(sorted(stalls, key=lambda stall: -stall["longest_ms"])):
        begin = stall["second"]
        end = begin + stall["longest_ms"] / 1000
        stall.update(findings.machine(begin, end), others_cpu_ms=findings.others_cpu_ms(begin, end))
        if rank >= _DETAILED_STALLS:
            continue
        # A short stall may lie between two samples.
        stall["threads"] = findings.threads(begin, min(max(end, begin + 0.5),
                                                       begin + _DETAILED_SECONDS))
        lines = [line for line in log
                 if begin - _LOG_MARGIN_SECONDS <= line["second"] <= end + _LOG_MARGIN_SECONDS]
        lines.sort(key=lambda line: (not _is_warning(line), line["second"]))
        stall["log"] = sorted(lines[:_LOG_LINES], key=lambda line: line["second"])


def machine_text(figures: dict) -> str:
    late = " / ".join(f"{ms:,.0f}" for ms in figures["probe_late_max_ms"])
    return (f"longest sync {figures['probe_sync_max_ms']:,.0f} ms, "
            f"latest timer of each processor {late} ms")


def describe(stall: dict) -> list:
    """Lines of a Markdown list."""
    what = (f"{stall['writes']:,} slow writes, the longest" if "writes" in stall
            else "work was still open after")
    others = ", ".join(f"{name} {ms}" for name, ms in stall["others_cpu_ms"].items())
    lines = [f"- Second {stall['second']:.1f}: {what} {stall['longest_ms']:,.0f} ms. "
             f"Probes: {machine_text(stall)}. "
             f"CPU of other processes, with up to 0.5 s before and after, ms: {others or 0}."]
    for t in stall.get("threads", ()):
        states = collections.Counter(state for _, state in t["states"]).most_common(3)
        lines.append(f"  - {t['member']} {t['thread']}: ran {t['cpu_ms']} ms, queued "
                     f"{t['queued_ms']} ms, faults {t['minor_faults']} + {t['major_faults']} "
                     "major; " + ", ".join(f"{count} x `{state}`" for state, count in states))
    return lines + [f"  - {line['member']} at {line['second']}, {line['level']}: {line['msg']}"
                    for line in stall.get("log", ())]
