"""Members that lose their peers. Clients reach every member all the time."""

import re
import shutil
from pathlib import Path

import certificates
from accident import FOLLOWER, Accident
from scene import require, until


class Partition(Accident):
    """All packets between the victim and its peers are dropped."""

    cuts = ((0, 1), (0, 2), (1, 0), (2, 0))

    def strike(self):
        for sender, receiver in self.cuts:
            self.scene.network.cut(sender, receiver)

    def _drops(self, place):
        rules = self.scene.inside(self.scene.members[place], "iptables -w -nvxL INPUT")
        return re.search(r"^ *[1-9]\d* +\d+ DROP", rules, re.MULTILINE)

    def verify(self):
        until("packets are dropped", lambda: all(self._drops(to) for _, to in self.cuts))
        require(self.victim.alive(), "the victim runs")

    def remove_cause(self):
        self.scene.network.heal()


class PartitionIn(Partition):
    """The packets from the peers to the victim are dropped."""

    cuts = ((1, 0), (2, 0))


class PartitionOut(Partition):
    """The packets from the victim to its peers are dropped."""

    cuts = ((0, 1), (0, 2))


class RestartCutOff(Partition):
    """The victim is killed, and starts again in a partition."""

    def strike(self):
        self.victim.kill()
        super().strike()
        self.victim.launch()

    def verify(self):
        until("the victim listens",
              lambda: self.victim.endpoint in self.scene.inside(self.victim, "ss -ltn"))
        super().verify()


class CompactedCutOff(RestartCutOff):
    """The same, and the others compact the revisions at which the waits for locks began."""

    roles = (FOLLOWER,)

    def strike(self):
        super().strike()
        self.scene.ask("Compact", revision=self.scene.put_watched() - 10)


class CatchUp(Accident):
    """The victim is killed, misses 6 MiB, and fetches them at 2 Mbit/s."""

    seconds = (12, 20)  # the transfer has begun, and is not complete
    VALUES, VALUE_BYTES = 96, 64 << 10

    def strike(self):
        self.victim.kill()
        until("the others take writes", lambda: self.scene.write(self.VALUES, self.VALUE_BYTES))
        self._tc("qdisc add {} root handle 1: htb")
        self._tc("class add {} parent 1: classid 1:1 htb rate 2mbit")
        self._tc(f"filter add {{}} parent 1: protocol ip u32 match ip dst {self.victim.host}"
                 " flowid 1:1")
        self.victim.launch()

    def _tc(self, command):
        return "".join(
            self.scene.inside(m, "tc " + command.format(f"dev {self.scene.network.name}{m.name}"))
            for m in self.scene.others)

    def verify(self):
        sent = sum(map(int, re.findall(r"Sent (\d+)", self._tc("-s class show {}"))))
        require(self.victim.alive() and 512 << 10 < sent < self.VALUES * self.VALUE_BYTES,
                f"the victim is catching up, but it got {sent} bytes")

    def remove_cause(self):
        self._tc("qdisc del {} root")


class CatchUpBySnapshot(CatchUp):
    """The same, but the others have dropped that part of the raft log."""

    roles = (FOLLOWER,)

    def configure(self):
        for m in self.scene.members:
            m.args += ["--snapshot-count=50", "--snapshot-catchup-entries=10"]

    def verify(self):
        super().verify()
        require(any(re.search("sending .*(snapshot|image)", message)
                    for m in self.scene.others for message in m.messages()), "a snapshot is sent")


class ExpiredCertificate(Accident):
    """The running victim's peer certificate has expired, and its peer connections are reset."""

    peer_scheme = "https"
    evidence = "certificate has expired|expired certificate"

    def configure(self):
        authority = certificates.Authority(self.victim.scratch)
        files = {m: authority.issue(m.name, f"IP:{m.host}") for m in self.scene.members}
        for m, (certificate, key) in files.items():
            m.args += ["--peer-cert-file", certificate, "--peer-key-file", key,
                       "--peer-trusted-ca-file", authority.ca, "--peer-client-cert-auth"]
        self.used = files[self.victim]
        self.expired = authority.issue("expired", f"IP:{self.victim.host}", hours_ago=49)
        self.renewed = authority.issue("renewed", f"IP:{self.victim.host}")

    def _install(self, files):
        for source, target in zip(files, self.used):
            shutil.copyfile(source, target)

    def spoil(self):
        self._install(self.expired)

    def strike(self):
        self.spoil()
        for m in self.scene.others:
            self.scene.inside(self.victim, f"ss --kill --tcp dst {m.host}")

    def verify(self):
        require(any(re.search(self.evidence, m.log_text()) for m in self.scene.members),
                f"a member logs {self.evidence!r}")

    def remove_cause(self):
        self._install(self.renewed)


class InvalidCertificate(ExpiredCertificate):
    """The same with an empty certificate file."""

    roles = (FOLLOWER,)
    evidence = "PEM"

    def spoil(self):
        Path(self.used[0]).write_bytes(b"")
