#!/usr/bin/python3 -B
"""Fills a cluster of three with objects of Kubernetes' shape, and looks at its console.

    tests/bench/console.py --screenshots DIRECTORY    # every view, light, dark and narrow
    tests/bench/console.py --keys 1000000             # how long each view takes; its cost in CPU

docs/console.png shows this data in a cluster with `auto` and a backup on another file system.
"""

import argparse
import os
import pathlib
import random
import subprocess
import sys
import tempfile
import time

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / "tests/e2e/harness"))
os.environ.setdefault("ETCDD_BINARY", str(ROOT / "build/release/cmd/etcdd/etcdd"))
os.environ.setdefault("ETCDDUTL_BINARY", str(ROOT / "build/release/cmd/etcddutl/etcddutl"))

import api  # noqa: E402
import member  # noqa: E402
from browser import Browser  # noqa: E402
from console_case import console_url, field, kubernetes_object  # noqa: E402

# Resource, kind, share of the keys, bytes.
KINDS = [(b"pods", b"Pod", 30, 300), (b"events", b"Event", 40, 60), (b"leases", b"Lease", 12, 20),
         (b"configmaps", b"ConfigMap", 8, 500), (b"secrets", b"Secret", 5, 200),
         (b"services", b"Service", 5, 80)]
NAMESPACES = [b"shop", b"payments", b"kube-system", b"monitoring", b"search"]
POD = "/registry/pods/shop/web-0"
VIEWS = {"overview": "", "keys": "keys?prefix=/registry/",
         "level": "keys?prefix=/registry/pods/shop/",
         "search": "keys?search=web-77", "key": f"key?key={POD}", "history": f"history?key={POD}",
         "live": "live?prefix=/registry/pods/", "load": "load", "leases": "leases",
         "quotas": "quotas"}
# Milliseconds from a change of the address to the frame that shows the view, or its first match.
TIME_VIEW = """
    const [view, done] = arguments;
    const begin = performance.now();
    addEventListener('hashchange', function look() {
      const waits = document.querySelector('[aria-busy]') ||
        (view.includes('search=') && !document.querySelector('td'));
      requestAnimationFrame(waits ? look : () => done(performance.now() - begin));
    }, {once: true});
    location.hash = '#/' + view;"""


def object_put(draw: random.Random, number: int, lease: int = 0) -> dict:
    resource, kind, _, size = draw.choices(KINDS, [share for _, _, share, _ in KINDS])[0]
    namespace, name = NAMESPACES[min(int(draw.expovariate(0.7)), 4)], b"web-%d" % number
    value = kubernetes_object(kind, namespace, name, field(2, b"x" * size))
    return {"request_put": {"key": b"/".join([b"/registry", resource, namespace, name]),
                            "value": value, "lease": lease if kind == b"Event" else 0}}


def pod(restarts: int) -> bytes:
    container = field(1, b"web") + field(2, b"shop/web:1.%d" % (restarts // 3))
    spec = field(2, container) + field(3, b"Always") + field(10, b"node-7")
    status = field(1, b"Running") + field(6, b"10.1.4.%d" % (restarts % 250))
    return kubernetes_object(b"Pod", b"shop", b"web-0", field(2, spec) + field(3, status),
                             [(b"app", b"web"), (b"tier", b"front")])


def fill(client: api.Client, keys: int) -> None:
    draw = random.Random(1)
    for first in range(1, keys, 1000):
        lease = client.grant(3600).ID
        for begin in range(first, min(first + 1000, keys), 125):
            client.txn([object_put(draw, number, lease) for number in range(begin, begin + 125)])
    for restarts in range(6):
        client.put(POD.encode(), pod(restarts))


def load(clients: list[api.Client], seconds: float) -> None:
    draw = random.Random(2)
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        client = draw.choices(clients, [5, 3, 2])[0]
        put = object_put(draw, 1 + int(draw.expovariate(0.2)))
        client.txn([put])
        client.get(put["request_put"]["key"])
        time.sleep(0.01)


def cpu_seconds(pid: int) -> float:
    tasks = pathlib.Path(f"/proc/{pid}/task").glob("*/schedstat")
    return sum(int(task.read_text().split()[0]) for task in tasks) / 1e9


def measure(page: Browser, serving: member.Member, seconds: float) -> None:
    def cost() -> float:
        before = cpu_seconds(serving.process.pid)
        time.sleep(seconds)
        return 100 * (cpu_seconds(serving.process.pid) - before) / seconds
    print(f"the member alone takes {cost():.2f} % of a core")
    page.open(console_url(serving), "none")
    page.sees("no such view")
    for name, view in VIEWS.items():
        took = page.driver.execute_async_script(TIME_VIEW, view)
        polls = name in ("overview", "load", "quotas")
        print(f"{name:10}{took:6.0f} ms" + (f"  {cost():.2f} % of a core" if polls else ""))


def shoot(page: Browser, url: str, clients: list[api.Client], folder: pathlib.Path) -> None:
    folder.mkdir(parents=True, exist_ok=True)
    for look, scheme, width in (("light", "light", 1280), ("dark", "dark", 1280),
                                ("narrow", "light", 400)):
        page.use_scheme(scheme)
        page.resize(width, 800)
        page.open(url, "none")
        page.sees("no such view")
        for name, view in VIEWS.items():
            page.driver.execute_async_script(TIME_VIEW, view)
            load(clients, 0.7 if name == "live" else 0.2)
            page.driver.save_screenshot(str(folder / f"{name}-{look}.png"))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.split("\n", maxsplit=1)[0])
    parser.add_argument("--keys", type=int, default=20000)
    parser.add_argument("--load-seconds", type=float, default=30)
    parser.add_argument("--screenshots", type=pathlib.Path)
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as backups, member.Cluster(
            3, "--enable-console", "--console-allow-changes", "--backup-url", f"file://{backups}",
            "--memory-limit-bytes", str(2 << 30)).start() as cluster:
        clients = [api.Client(each.endpoint) for each in cluster.members]
        fill(clients[0], options.keys)
        for prefix, share in (("/registry/events/", 0.47), ("/registry/pods/shop/", 0.5)):
            subprocess.run([os.environ["ETCDDUTL_BINARY"], "quota", "set", prefix,
                            "--bytes", "1GiB", "--keys", str(int(options.keys * share)),
                            "--endpoints", cluster.endpoints()],
                           check=True, stdout=subprocess.DEVNULL)
        load(clients, options.load_seconds)
        page = Browser()
        try:
            if options.screenshots:
                shoot(page, console_url(cluster.members[0]), clients, options.screenshots)
            else:
                measure(page, cluster.members[0], 15)
            print(*page.errors(), sep="\n")
        finally:
            page.close()


if __name__ == "__main__":
    main()
