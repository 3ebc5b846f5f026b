"""The procedures of docs/kubernetes.md, with the edits and repetitions that its prose asks for."""

import dataclasses
import re

import yaml

ETCD_IMAGE = "registry.k8s.io/etcd:3.6.4-0"
ARCHIVE = "/var/lib/etcd-archive"
KEY = "/etc/kubernetes/pki/etcd/backup.key"
ARCHIVE_WORDS = f"file://{ARCHIVE} --key-file {KEY}"
SNAPSHOT = "/var/lib/etcd-backup.db"
OTHER_PODS = "kube-apiserver", "kube-controller-manager", "kube-scheduler"
_COPY = "/etc/kubernetes/etcd.yaml"


def _text(command):
    command.used = True
    return command.text


def _replaced(command, old, new):
    assert old in command.text, command.text
    return dataclasses.replace(command, text=_text(command).replace(old, new))


def _without_flags(words, flags):
    names = {flag.partition("=")[0] for flag in flags}
    return [word for word in words if word.partition("=")[0] not in names]


def _merging(block):
    """The edit that sets what this excerpt of a manifest shows."""
    shown = yaml.safe_load(_text(block))["spec"]
    new, = shown["containers"]

    def edit(spec, container):
        container["command"] = new["command"] + _without_flags(container["command"], new["command"])
        container["image"] = new.get("image", container["image"])
        container["volumeMounts"] += new.get("volumeMounts", [])
        spec["volumes"] += shown.get("volumes", [])
    return edit


def _back_to_etcd(spec, container):
    container["image"] = ETCD_IMAGE
    container["command"] = _without_flags(
        container["command"], ["--take-over-etcd-data", "--backup-url", "--backup-key-file"])
    for entries in spec["volumes"], container["volumeMounts"]:
        entries[:] = [entry for entry in entries if entry["name"] != "archive"]


def _edit_copy(node, *edits):
    pod = yaml.safe_load(node.do(f"cat {_COPY}"))
    for edit in edits:
        edit(pod["spec"], *pod["spec"]["containers"])
    node.write(_COPY, yaml.safe_dump(pod))


class KubeadmSteps:
    """For a test case that has `below` and `follow`. A node is a machine or a guest."""

    def prepare_node(self, node, is_alone=False):
        file, *commands = self.below("Prepare each node")
        settings = _text(file).replace("cp1", node.name, 1).replace("10.0.0.1", node.ip, 1)
        node.write("/etc/kubernetes/member.env",
                   re.sub(",cp2=.*", "", settings) if is_alone else settings)
        self.follow(commands, node)

    def edit_manifest(self, node, edit):
        copy, old_id, install, new_id, health = self.below("Edit the manifest")
        self.follow([copy], node)
        _edit_copy(node, edit)
        node.insist(f'old=$({_text(old_id)}\n) && [ -n "$old" ]')
        self.follow([install], node)
        node.insist(f'new=$({_text(new_id)}\n) && [ -n "$new" ] && ! grep -x "$old" <<<"$new"')
        self.follow([health], node)

    def change_image(self, node, image):
        node.do(f"crictl pull {image}")
        self.edit_manifest(node, lambda _, container: container.update(image=image))

    def stop_pod(self, node, name):
        move, stop = (_replaced(step, "etcd", name) for step in self.below("Stop a static pod"))
        self.follow([move], node)
        node.insist(f'stopped=$({stop.text}\n) && [ -z "$stopped" ]')

    def migrate_node(self, node, release="3.6.4"):
        *checks, excerpt, result = self.below("Migrate to etcdd")
        self.follow(checks, node)
        self.edit_manifest(node, _merging(excerpt))
        own_line = result.printed[0].replace("cp", node.name).replace("3.6.4", release)
        self.follow([dataclasses.replace(result, text=_text(result), printed=[own_line])], node)

    def add_archive(self, *nodes):
        key, excerpt, listing = self.below("Keep an archive")
        self.follow([key], nodes[0])
        for node in nodes[1:]:
            node.write(KEY, nodes[0].do(f"cat {KEY}"))
        for node in nodes:
            self.edit_manifest(node, _merging(excerpt))
        self.follow([listing], nodes[0])

    def undo_namespace(self, *nodes):
        preview, = self.below("Undo the deletion of a namespace")
        self.follow([preview], nodes[0])
        for node in nodes:
            self.stop_pod(node, "kube-controller-manager")
        self.assertIn("put back", nodes[0].do(preview.text.replace("--dry-run", "--yes")))
        for node in nodes:
            node.do("mv kube-controller-manager.yaml manifests/")

    def replace_member(self, node, *edits, after_failover=False):
        (set_aside, endpoints, listing, remove, add, excerpt,
         start, promote, health) = self.below("Replace a member")
        if not after_failover:
            self.stop_pod(node, "etcd")
        node.do(f"[ ! -e /var/lib/etcd/member ] || {_text(set_aside)}")
        self.follow([endpoints], node)
        node.insist(f"members=$({_text(listing)})")
        if not after_failover:
            own_id = re.search(rf"(\w+), started, {node.name},", node.do('echo "$members"'))[1]
            self.follow([_replaced(remove, "ID", own_id)], node)
        node.insist(f"added=$({_text(add)})")
        said = node.do('echo "$added"')
        self.assertIsNone(add.fault(0, said))
        shown = re.search("--initial-cluster=(.*)", excerpt.text)[1]
        printed = re.search('ETCD_INITIAL_CLUSTER="(.*)"', said)[1]
        _edit_copy(node, _merging(_replaced(excerpt, shown, printed)), *edits)
        self.follow([start], node)
        node.insist(_replaced(promote, "ID", re.search(r"Member +(\w+) added", said)[1]).text)
        self.follow([health], node)

    def fail_over(self, survivor, *lost, has_archive=False):
        for node in *lost, survivor:
            self.stop_pod(node, "etcd")
        for step in self.below("When the quorum is lost"):
            if has_archive and " failover " in step.text:
                flags = f"--backup-url=file://{ARCHIVE} --backup-key-file={KEY}"
                step = dataclasses.replace(step, text=f"{_text(step)} -- {flags}",
                                           printed=[*step.printed, "the archive: raft index ..."])
            self.follow([step], survivor)

    def roll_back_member(self, node):
        self.follow(self.below("Member by member"), node)
        self.replace_member(node, _back_to_etcd)

    def restore(self, *nodes, time=None):
        """From the snapshot, or with a time from the archive."""
        first, others = (_replaced(step, SNAPSHOT, ARCHIVE_WORDS if time else SNAPSHOT)
                         for step in self.below("Restore")[:2])
        self._stop_all_pods(nodes)
        said = nodes[0].do(f"{first.text} --time {time}" if time else first.text)
        self.assertIsNone(first.fault(0, said))
        for node in nodes[1:]:
            node.do(others.text.replace("FLAGS", re.search("other members with: (.*)", said)[1]))
        self._start_all_pods(nodes)

    def restore_as_etcd(self, *nodes):
        self._stop_all_pods(nodes)
        for node in nodes:
            self.follow(self.below("With a snapshot"), node)
            _edit_copy(node, _back_to_etcd)
        self._start_all_pods(nodes)

    def _stop_all_pods(self, nodes):
        for name in *OTHER_PODS, "etcd":
            for node in nodes:
                self.stop_pod(node, name)

    def _start_all_pods(self, nodes):
        for step in self.below("Restore")[2:]:
            for node in nodes:
                self.follow([step], node)
