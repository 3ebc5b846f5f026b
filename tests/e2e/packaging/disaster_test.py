#!/usr/bin/env python3
"""The restore commands of docs/reference/by-hand.md in fresh containers, which have only the
member's environment file, the key and a new volume. The archive is encrypted, and in S3 on
loopback."""

import os
import pathlib
import re
import types
import uuid

import backup_case
import image
import member
import s3_mock
from manual import page

DATA = "/srv/etcdd"
# The image has no systemd. The test starts the member if the command has asked for that.
SYSTEMCTL = 'systemctl() { echo "asked to $1"; }\n'


class DisasterTest(backup_case.BackupTest):
    @classmethod
    def setUpClass(cls):
        cls.image = "etcdd-test-" + uuid.uuid4().hex[:8]
        cls.addClassCleanup(image.remove, cls.image)
        image.build(cls.image)

    def machine(self, name):
        made = types.SimpleNamespace(name=name, folder=pathlib.Path(self.path(name)),
                                     endpoint=f"127.0.0.1:{member.free_port()}",
                                     peer=f"http://127.0.0.1:{member.free_port()}")
        (made.folder / "volume/lost+found").mkdir(parents=True)
        return made

    def docker_run(self, m, *words):
        return image.run("docker", "run", "--network=host", "--env=AWS_EC2_METADATA_DISABLED=true",
                         f"--volume={m.folder}/volume:{DATA}",
                         f"--volume={m.folder}/env:/etc/default/etcdd:ro",
                         f"--volume={self.path('key')}:/etc/backup.key:ro", *words)

    def restore_and_start(self, m, command):
        said = self.docker_run(m, "--rm", self.image, "sh", "-c", SYSTEMCTL + command)
        self.assertIn("asked to start", said)
        container = self.docker_run(m, "--detach", "--user=etcdd", f"--env-file={m.folder}/env",
                                    self.image, "etcdd")
        self.addCleanup(image.run, "docker", "rm", "--force", "--volumes", container)
        return said

    def test_three_new_machines(self):
        s3 = s3_mock.S3Mock()
        self.addCleanup(s3.stop)
        url = f"{s3.url()}?endpoint={s3.endpoint}&style=path"
        pathlib.Path(self.path("key")).write_text(os.urandom(32).hex(), "utf-8")
        os.chmod(self.path("key"), 0o644)
        lost = self.member("--backup-url", url, "--backup-key-file", self.path("key"))
        lost.environment.update(s3.environment(AWS_EC2_METADATA_DISABLED="true"))
        self.client(lost.start()).put(b"k", b"v")
        lost.terminate()

        machines = [self.machine(f"m{number}") for number in (1, 2, 3)]
        for m in machines:
            settings = {
                **s3.environment(), "ETCD_NAME": m.name, "ETCD_DATA_DIR": DATA,
                "ETCD_BACKUP_URL": url, "ETCD_BACKUP_KEY_FILE": "/etc/backup.key",
                "ETCD_LISTEN_CLIENT_URLS": f"http://{m.endpoint}",
                "ETCD_ADVERTISE_CLIENT_URLS": f"http://{m.endpoint}",
                "ETCD_LISTEN_PEER_URLS": m.peer, "ETCD_INITIAL_ADVERTISE_PEER_URLS": m.peer,
                "ETCD_INITIAL_CLUSTER": ",".join(f"{one.name}={one.peer}" for one in machines)}
            (m.folder / "env").write_text("".join(f"{k}={v}\n" for k, v in settings.items()))
        *_, first, others = [command.text.replace("--time -10m", "")
                             for command in page.parse(page.read("docs/reference/by-hand.md"))
                             if command.heading == "Restore"]
        pinned = re.search("other members with: (.*)", self.restore_and_start(machines[0], first))
        for m in machines[1:]:
            self.restore_and_start(m, others.replace("FLAGS", pinned[1]))
        for m in machines:
            self.until(f"{m.name} has the key", lambda m=m: self.client(m).value(b"k") == b"v")
            self.assertTrue((m.folder / "volume/lost+found").is_dir())


if __name__ == "__main__":
    image.main()
