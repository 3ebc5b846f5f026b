"""Three ways to set members up, and an operator who follows a remedy word for word."""

import json
import re
import shlex
import unittest

import member
import polling
from manual import machine, reader

TICKS = {"heartbeat-interval": 50, "election-timeout": 500, "backup-upload-interval": "100ms"}
STEP = re.compile("run `([^`]+)`|stop the member|start the member|put the variables that it prints|"
                  "list all members in its --initial-cluster|repeat that command with --put-back|"
                  "restart all members (?P<how>with|without|with an unused) --(?P<flag>[a-z-]+)|"
                  r"add (?:--serve-bootstrap-id|ETCD_SERVE_BOOTSTRAP_ID)=(?P<served>\w+)|"
                  r"stop all members, and restore them with (?P<timeline>--timeline \S+)")
# What a repeated command answers if its first attempt has timed out, but succeeded.
# Without its line end, the second text would also match a learner that has not caught up.
IS_DONE = {"member remove": "member not found",
           "member promote": "can only promote a learner member\n"}


def variable(flag):
    return "ETCD_" + flag.upper().replace("-", "_")


class SetupCase(unittest.TestCase):
    """etcd's flags with the whole list. The blank in the directory's name needs quotes."""

    data_dir = "/var/lib/the data"
    scheme = "http"

    def form(self, size):
        self.desk, *self.members = [machine.Machine(name, reader.PageTest.programs())
                                    for name in ("desk", "m1", "m2", "m3")[:1 + size]]
        for m in self.desk, *self.members:
            self.addCleanup(m.switch_off)
        self.desk.do("rm -rf /mnt/backup && install -d -m 700 -o etcdd /mnt/backup")
        self.install()
        self.keys = set()
        self.assert_one_cluster()

    def install(self):
        for m in self.members:
            self.prepare(m, self.members, "new")
            self.start(m)

    def prepare(self, m, listed, state):
        urls = {"listen-client-urls": 2379, "advertise-client-urls": 2379,
                "listen-peer-urls": 2380, "initial-advertise-peer-urls": 2380}
        m.flags = {**TICKS, **{flag: f"http://{m.ip}:{port}" for flag, port in urls.items()},
                   "name": m.name, "data-dir": self.data_dir, "backup-url": "file:///mnt/backup",
                   "initial-cluster": ",".join(f"{a.name}=http://{a.ip}:2380" for a in listed),
                   "initial-cluster-state": state}

    def flags_of(self, m):
        return shlex.join(f"--{flag}={value}" for flag, value in m.flags.items())

    def settings_of(self, m):
        """For `etcddutl failover`."""
        return "-- " + self.flags_of(m)

    def change(self, m, flag, value):
        m.flags[flag] = value

    def list_members(self, m, listed):
        self.change(m, "initial-cluster",
                    ",".join(f"{a.name}={self.scheme}://{a.ip}:2380" for a in listed))

    def unused_archive(self):
        return "file://" + self.desk.do(
            "d=$(mktemp -d -p /mnt) && chown etcdd $d && echo $d").strip()

    def start(self, m):
        m.log = m.start("etcdd " + self.flags_of(m))

    def stop(self, m):
        if m.servers():
            m.end()

    def ctl(self, command, *through):
        """Repeats it until it succeeds."""
        urls = ",".join(f"{self.scheme}://{m.ip}:2379" for m in through)
        over = member.deadline()
        while True:
            code, said = self.desk.run(f"ETCDCTL_ENDPOINTS={urls} {command}")
            if code == 0 or any(one in command and IS_DONE[one] in said for one in IS_DONE):
                return said
            self.assertFalse(over(), said + "".join(m.last_log_lines() for m in self.members))

    def header(self, m):
        return json.loads(self.ctl("etcdctl get any -w json 2>/dev/null", m))["header"]

    def write(self, m):
        self.keys.add(key := f"key{len(self.keys)}")
        self.ctl(f"etcdctl put {key} v", m)

    def assert_one_cluster(self):
        """All members vote in one cluster, which has every key."""
        for m in self.members:
            self.write(m)
        for m in self.members:
            said = self.ctl("etcdctl get --prefix key --keys-only 2>/dev/null", m)
            self.assertEqual(set(said.split()), self.keys, m.name)
        voters = f"etcdctl member list | grep -c 'started.*false$' | grep -x {len(self.members)}"
        self.ctl(voters, self.members[0])

    def said(self, m, words):
        """Waits for a logged text with these words. Starts the member as a supervisor does."""
        def find():
            has_ended = "\nended with" in m.log.read_text("utf-8") or not self.is_starting(m)
            for line in re.findall(r"(?m)\{.*\}$", m.log.read_text("utf-8")):
                found.extend(text for text in json.loads(line).values() if words in str(text))
            if has_ended and not found:
                self.start(m)
            return found
        found = []
        try:
            polling.until(words, find)
        except AssertionError:
            self.fail(f"{m.name} does not say '{words}'{m.last_log_lines()}")
        return found[-1]

    def is_starting(self, _):
        return True

    def follow(self, m, text, beginning, others=()):
        """Takes the steps of the sentence with this beginning. `others`: the members that serve."""
        sentence = re.search(f"(?:{beginning})((?:`[^`]*`|[^.`])*)", text)
        self.assertTrue(sentence and STEP.search(sentence[1]), text)
        printed = ""
        for step in STEP.finditer(sentence[1]):
            if (step[1] or "").startswith("etcdctl"):
                members = self.ctl("etcdctl member list", *others)
                listed = re.search(rf"(?m)^(\w+), .*{m.ip}:", members)
                printed = self.ctl(step[1].replace(" ID", f" {listed and listed[1]}"), *others)
                if "member add" in step[1]:
                    self.write(others[0])  # the quorum must not need the new member yet
            elif "lost-writes" in (step[1] or ""):  # doctor has given it the workstation's files
                self.listing = step[1]
                printed = self.desk.do(self.listing)
            elif step[0].startswith("repeat"):
                printed = self.desk.do(self.listing + " --put-back")
            elif "delete-timeline" in (step[1] or ""):
                printed = m.do(step[1] + " --force")  # in place of two minutes' wait
            elif step[1]:
                command = step[1].replace("-- FLAGS", self.settings_of(m))
                printed = m.do(command.replace(" NEW", " /var/lib/saved"))
            elif step[0].startswith("put"):
                for name, value in re.findall(r'(?m)^ETCD_(\w+)="(.*)"', printed):
                    self.change(m, name.lower().replace("_", "-"), value)
            elif step[0].startswith("list"):
                self.list_members(m, self.members)
            elif step["served"]:
                self.change(m, "serve-bootstrap-id", step["served"])
            elif step["flag"]:
                self.restart_all(step["how"], step["flag"])
            elif step["timeline"]:
                self.stop(m)
                m.do(f"etcddutl restore {self.archive} {step['timeline']} {self.restore_flags(m)}")
                self.start(m)
            else:
                (self.stop if step[0].startswith("stop") else self.start)(m)
        return printed

    def restart_all(self, how, flag):
        value = {"with": "true", "without": "false"}.get(how) or self.unused_archive()
        for one in self.members:
            self.stop(one)
            self.change(one, flag, value)
            self.start(one)


class KubeadmSetup(SetupCase):
    """The first member lists only itself, and each later one was added."""

    def install(self):
        for count, m in enumerate(self.members):
            if count:
                self.ctl(f"etcdctl member add {m.name} --peer-urls=http://{m.ip}:2380",
                         self.members[0])
            self.prepare(m, self.members[:count + 1], "existing" if count else "new")
            self.start(m)


class InitSetup(SetupCase):
    data_dir = "/var/lib/etcdd"
    scheme = "https"

    def install(self):
        self.desk.write("etcdd_1.deb", "")
        said = self.desk.do(
            "etcddutl init --backup-url file:///mnt/backup "
            + " ".join([*(f"{m.name}={m.ip}" for m in self.members),
                        *(f"--set {variable(flag)}={value}" for flag, value in TICKS.items())]))
        self.desk.do("\n".join(line for line in said.splitlines()
                               if line.startswith("  ") and "doctor" not in line))
        self.desk.do(". cluster/admin/etcdctl.env")
        for m in self.members:
            m.log = m.path("/run/etcdd.log")

    def settings_of(self, _):
        return "--env-file /etc/default/etcdd"

    def change(self, m, flag, value):
        m.do(f"echo {variable(flag)}={value} >>/etc/default/etcdd")

    def start(self, m):
        m.do("systemctl start --no-block etcdd")

    def stop(self, m):
        m.do("systemctl stop etcdd")

    def is_starting(self, m):
        return m.run("systemctl is-active etcdd")[1].strip().startswith("activ")
