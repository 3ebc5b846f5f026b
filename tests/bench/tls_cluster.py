"""Three members as Kubernetes runs them, with TLS and client certificates on every port, and what
their processes use. For etcd and etcdd alike."""

import argparse
import contextlib
import os
import pathlib
import shlex
import shutil
import signal
import ssl
import subprocess
import sys
import tempfile
import time
import urllib.request
from typing import Callable, Collection, NamedTuple, Sequence

import grpc

_ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, str(_ROOT / "tests/e2e/harness"))

import api           # noqa: E402
import certificates  # noqa: E402
import member        # noqa: E402
import polling       # noqa: E402

BENCH = os.environ.get("BENCH", str(_ROOT / "build/release/cmd/etcdd-bench/etcdd-bench"))
_QUOTA_BYTES = 64 << 30
_IDLE_CORES = 0.1


class Server(NamedTuple):
    name: str
    program: str
    flags: list


def _parse_server(text: str) -> Server:
    name, _, command = text.partition("=")
    try:
        words = shlex.split(command)
    except ValueError as error:
        raise argparse.ArgumentTypeError(f"{text!r}: {error}") from None
    if not name or not words:
        raise argparse.ArgumentTypeError(f"{text!r} is not NAME=PROGRAM")
    if shutil.which(words[0]) is None:
        raise argparse.ArgumentTypeError(f"{words[0]!r} is no program")
    return Server(name, words[0], words[1:])


def _parse_folder(text: str) -> str:
    if not os.path.isdir(text):
        raise argparse.ArgumentTypeError(f"{text!r} is no folder")
    return text


def seconds(text: str) -> float:
    if not 0.1 <= float(text) <= 86400:
        raise argparse.ArgumentTypeError(f"{text} is not from 0.1 to 86400")
    return float(text)


def some_of(known: Collection[str]) -> Callable[[str], list]:
    def parse(text: str) -> list:
        if not set(text.split(",")) <= set(known):
            raise argparse.ArgumentTypeError("choose from " + ", ".join(known))
        return text.split(",")

    return parse


def fill(text: str, **values: object) -> str:
    """Replaces {name} by its value, and leaves other braces alone."""
    for name, value in values.items():
        text = text.replace("{" + name + "}", str(value))
    return text


def exit_with(main: Callable[[], int | None]) -> None:
    """Runs a script. If a program fails, it says why and exits with 1: that is no result."""
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # or the members would stay
    try:
        sys.exit(main())
    except subprocess.CalledProcessError as error:  # the load generator's report has the reason
        sys.exit(f"no result: {error} {os.fsdecode(error.output or '')}".rstrip())
    except (AssertionError, OSError) as error:
        sys.exit(f"no result: {error}")
    except KeyboardInterrupt:
        sys.exit("no result: interrupted")


def new_parser(description: str) -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(description=description,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("servers", nargs="+", metavar="NAME=PROGRAM", type=_parse_server,
                        help="flags may follow the program, in the same word; in them, {shared} is "
                             "a temporary folder of all members, and {own} one of each")
    parser.add_argument("--dir", default=os.environ.get("BENCH_DIR", "/var/tmp"),
                        type=_parse_folder, help="where the data directories go [%(default)s]")
    return parser


def add_jitter_option(parser: argparse.ArgumentParser) -> None:
    def milliseconds(text: str) -> float:
        if not 0 <= float(text) <= 1000:
            raise argparse.ArgumentTypeError(f"{text} is not from 0 to 1000")
        return float(text)

    parser.add_argument("--jitter-ms", type=milliseconds, default=0,
                        help="each flush of a member's disk takes a random time, up to this; "
                             "needs root and FUSE [%(default)s]")


class Usage(NamedTuple):
    """What a process has used since its start."""
    cpu_s: float
    main_thread_cpu_s: float
    minor_faults: int
    anonymous_bytes: int
    resident_bytes: int


def usage(pid: int) -> Usage:
    """man 5 proc. Raises OSError if there is no such process."""
    folder = pathlib.Path(f"/proc/{pid}")
    stat = (folder / "stat").read_text().rpartition(")")[2].split()
    main_thread_ns = int((folder / f"task/{pid}/schedstat").read_text().split()[0])
    _, resident, shared = map(int, (folder / "statm").read_text().split()[:3])
    page = os.sysconf("SC_PAGESIZE")
    return Usage((int(stat[11]) + int(stat[12])) / os.sysconf("SC_CLK_TCK"), main_thread_ns / 1e9,
                 int(stat[7]), (resident - shared) * page, resident * page)


def _waits_for_disk(pid: int) -> bool:
    for thread in pathlib.Path(f"/proc/{pid}/task").iterdir():
        with contextlib.suppress(OSError):  # it has ended
            if (thread / "stat").read_text().rpartition(")")[2].split()[0] == "D":
                return True
    return False


class _Client(api.Client):
    def __init__(self, endpoint: str, credentials: grpc.ChannelCredentials) -> None:
        self._credentials = credentials
        super().__init__(endpoint)

    def _open_channel(self, options: list) -> grpc.Channel:
        return grpc.secure_channel(self._endpoint, self._credentials, options=options)


class TlsCluster:
    """Runs inside a `with`; its data is removed afterwards. `disks` has a folder for each member's
    data, which the caller removes."""

    def __init__(self, server: Server, folder: str, disks: Sequence[pathlib.Path] = ()) -> None:
        self.name = server.name
        self._scratch = tempfile.TemporaryDirectory(prefix="etcdd-bench-",
                                                    dir=os.path.abspath(folder))
        authority = certificates.Authority(self._scratch.name)
        certificate, key = authority.issue("member")
        self._client_files = (authority.ca, *authority.issue("client"))
        flags = ["--quota-backend-bytes", str(_QUOTA_BYTES)]
        for side in ("--", "--peer-"):
            flags += [side + "cert-file", certificate, side + "key-file", key,
                      side + "trusted-ca-file", authority.ca, side + "client-cert-auth"]
        place = {"program": server.program, "scratch_in": self._scratch.name}
        places = [{**place, "data_dir": f"{disk}/data"} for disk in disks] or [place] * 3
        self._cluster = member.Cluster(3, *flags, places=places, scheme="https")
        self.members = self._cluster.members
        for m in self.members:
            m.args += [fill(flag, shared=self._scratch.name, own=m.scratch)
                       for flag in server.flags]
            m.client_scheme = "https"
            m.environment["ETCD_LOGGER"] = "zap"  # the default, except in etcd 3.4
            m.ready = "serving client traffic securely"  # every release of etcd says this

    def __enter__(self) -> "TlsCluster":
        signal.signal(signal.SIGTERM, signal.default_int_handler)  # or gigabytes would stay
        try:
            self._cluster.start()
        except BaseException as error:
            self.__exit__()
            if isinstance(error, AssertionError):  # its text has the member's log
                raise ChildProcessError(f"a member does not start: {error}") from None
            raise
        return self

    def __exit__(self, *_: object) -> None:
        self._cluster.stop()
        self._scratch.cleanup()

    def client(self, endpoint: str) -> api.Client:
        ca, certificate, key = (pathlib.Path(path).read_bytes() for path in self._client_files)
        return _Client(endpoint, grpc.ssl_channel_credentials(ca, key, certificate))

    def status(self, of: member.Member):
        with self.client(of.endpoint) as client:
            return client.status()

    def metrics(self, of: member.Member) -> str:
        ca, certificate, key = self._client_files
        context = ssl.create_default_context(cafile=ca)
        context.load_cert_chain(certificate, key)
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}),
                                             urllib.request.HTTPSHandler(context=context))
        with opener.open(f"https://{of.endpoint}/metrics", timeout=member.PATIENCE_SECONDS) as page:
            return page.read().decode()

    def leader(self) -> member.Member:
        def leads(m: member.Member) -> bool:
            try:
                status = self.status(m)
            except grpc.RpcError:
                return False
            return status.leader == status.header.member_id
        return polling.until("a leader", lambda: next(
            (m for m in self.members if m.alive() and leads(m)), None))

    def usage_when_idle(self, seconds_max: float) -> dict:
        """Waits until the members have finished what they put off; returns each one's Usage."""
        def read() -> dict:
            return {m: usage(m.process.pid) for m in self.members}

        step, after, idle_steps = 0.2, read(), 0
        for _ in range(round(seconds_max / step)):
            time.sleep(step)
            before, after = after, read()
            cores = sum(after[m].cpu_s - before[m].cpu_s for m in after) / step
            busy = cores > _IDLE_CORES or any(_waits_for_disk(m.process.pid) for m in after)
            idle_steps = 0 if busy else idle_steps + 1
            if idle_steps == 2:
                break
        return after

    def bench_command(self, *words: object, program: str = BENCH) -> list:
        """The load generator with these words and the client's certificate."""
        ca, certificate, key = self._client_files
        return [program, *map(str, words), "--cacert", ca, "--cert", certificate, "--key", key]
