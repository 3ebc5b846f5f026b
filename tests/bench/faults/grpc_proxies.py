"""The gRPC proxies of the server under test, in front of its members."""

import os
from pathlib import Path

import api
import member
from scene import Scene, until

_GO_KINDS = 5
_PYTHON_KINDS = 3


class GrpcProxies:
    """The proxy at the address `one` has only the victim. Those in `go` and `python` have all
    members. Each kind of call has its own, or the round robin could send all puts to one member.

    A client cannot choose the member behind a proxy. So the proxies reach only the victim until
    connect_to_others(). The streams that open until then are at the victim with both servers.
    """

    def __init__(self, scene: Scene, logs: Path) -> None:
        self._scene = scene
        scene.refuse_clients_at_others(True)
        self.one = self._start(scene.endpoints[:1], logs / "proxy-one.log")
        self.go = [self._start(scene.endpoints, logs / f"proxy-go-{number}.log")
                   for number in range(_GO_KINDS)]
        self.python = [self._start(scene.endpoints, logs / f"proxy-python-{number}.log")
                       for number in range(_PYTHON_KINDS)]
        for address in self.one, *self.go, *self.python:
            until("the proxy answers", lambda: self._answering_members(address))

    def _start(self, endpoints: list[str], log_path: Path) -> str:
        address = f"127.0.0.1:{member.free_port()}"
        with open(log_path, "wb") as log:
            self._scene.spawn(
                [self._scene.victim.program, "grpc-proxy", "start", f"--listen-addr={address}",
                 f"--endpoints={','.join(endpoints)}"],
                cwd=os.environ["TMPDIR"], stdout=log, stderr=log)
        return address

    @staticmethod
    def _answering_members(address: str) -> set[int]:
        with api.Client(address, timeout_seconds=3) as client:
            return {client.get(b"none").header.member_id for _ in range(6)}

    def connect_to_others(self) -> None:
        self._scene.refuse_clients_at_others(False)
        for address in *self.go, *self.python:
            until("the proxy uses all members",
                  lambda: self._answering_members(address) == set(self._scene.ids.values()))
