"""The base of the tests of `etcddutl cluster`: a workstation, and the machines of its cluster."""

import json

from manual import reader

APPLY = "etcddutl cluster apply --yes"


class ClusterCase(reader.PageTest):
    page = "docs/tls-cluster.md"

    def create(self, count=3, options=""):
        self.desk = self.machine("desk")
        self.members = [self.machine(f"m{number + 1}") for number in range(count)]
        names = " ".join(f"{m.name}={m.ip}" for m in self.members)
        self.desk.do(f"etcddutl init {names} {options}")
        self.desk.do(f"touch etcdd.deb && {APPLY} --package etcdd.deb && . cluster/admin/*.env")
        self.desk.do("etcdctl put greeting hello")
        return self.desk, *self.members

    def processes(self):
        return [m.servers() for m in self.members]

    def fails(self, command, *causes):
        code, output = self.desk.run(command)
        self.assertNotEqual(code, 0, output)
        for cause in causes:
            self.assertIn(cause, output)
        return output

    def status(self):
        return json.loads(self.desk.run("etcddutl cluster status -w json 2>/dev/null")[1])

    def wrap_ssh(self, line):
        """Makes ssh run that line of shell first."""
        self.desk.write("bin/ssh", f'#!/bin/sh\n{line}\nexec /usr/local/bin/ssh "$@"\n', 0o755)
        self.desk.do("PATH=$PWD/bin:$PATH")

    @staticmethod
    def wrap_program(m, name, line):
        """Makes that program of the machine run that line of shell first."""
        m.do(f"mkdir -p /run/real && cp $(command -v {name}) /run/real")
        m.write(f"/usr/local/bin/{name}", f'#!/bin/sh\n{line}\nexec /run/real/{name} "$@"\n',
                0o755)

    def use_real_ssh(self, m):
        """Starts sshd there. The workstation reaches it by its address, or as `db`."""
        self.desk.do("ssh-keygen -q -t ed25519 -N '' -f key")
        m.write("/etc/shadow", "root:*:::::::\n", 0o600)
        m.write("/etc/ssh/keys", self.desk.path("key.pub").read_text())
        m.write("/etc/pam.d/other", "".join(f"{kind} required pam_permit.so\n"
                                            for kind in ("auth", "account", "session")))
        m.do("echo 'sshd:x:99:99::/:/bin/false' >>/etc/passwd && mkdir /run/sshd && "
             "ssh-keygen -q -t ed25519 -N '' -f /etc/ssh/key && "
             "/usr/sbin/sshd -f /dev/null -h /etc/ssh/key -o AuthorizedKeysFile=/etc/ssh/keys "
             "-o StrictModes=no -o SetEnv=PATH=/usr/local/bin:/usr/sbin:/usr/bin -E /run/sshd.txt")
        self.desk.write("config", f"Host *\nHostName {m.ip}\nIdentityFile key\nBatchMode yes\n"
                                  "StrictHostKeyChecking accept-new\nUserKnownHostsFile known\n")
        self.wrap_ssh('exec /usr/bin/ssh -F config "$@"')
