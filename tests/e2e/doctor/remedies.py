"""An operator who does what doctor prints.

The operator knows the intended settings, keys and secrets, but not which accident has happened.
Commands run in a shell exactly as they are printed, and must succeed. A condition that the operator
cannot act on must end by itself, or the test fails.
"""

import json
import os
import re
import subprocess
import tempfile
import time

import logins
import member


def follow_until(site, is_content):
    """Asks doctor and follows its remedies until `is_content(report)`. Returns that report."""
    over = member.deadline(3 * member.PATIENCE_SECONDS)
    while not is_content(report := site.examine()):
        site.assertFalse(over(), f"the remedies do not help: {json.dumps(report, indent=1)}")
        follow(site, report["conditions"])
        time.sleep(0.5)
    return report


def follow(site, conditions):
    """Corrects all that the conditions name, and restarts each member at most once.

    A remedy's commands run if there was nothing to correct before them. After any change, the later
    commands may be out of date, so they wait for the next report.
    """
    to_restart = set()
    has_acted = False
    for condition in conditions:
        if condition["name"] not in site.story:
            site.story.append(condition["name"])
        words = f"{condition['detail']} {condition['remedy']}"
        named = [m for m in site.members if condition["member"] in (m.name, "", None)]
        for correct in CORRECTIONS:
            has_acted |= correct(site, re.sub("`.*?`", "", words), named, to_restart)
        has_acted = has_acted or bool(to_restart) or run_commands(site, words)
    site.restart(*(m for m in site.members if m in to_restart))


# Each of the corrections returns whether it has changed a file or a mount.

def correct_flags(site, words, named, to_restart):
    if "Give all members the same --join-secret-file" in words:
        site.secret_flag = "join-secret-file"
    if "Remove the flag, and restart" in words or "it has restarted after" in words:
        to_restart.update(named)
    if printed := re.search(r"Restart it with((?: --[a-z-]+=[^ ;]+)+)", words):
        for m in named:
            m.settings |= dict(re.findall(r" --([a-z-]+)=(\S+)", printed[1]))
            to_restart.add(m)
        return False
    flags = re.findall(r"--([a-z-]+)", words)
    for m in site.members:
        right = site.right_settings(m)
        corrected = {flag: value for flag, value in m.settings.items() if flag not in flags}
        corrected |= {flag: right[flag] for flag in flags if flag in right}
        if corrected != m.settings:
            m.settings = corrected
            to_restart.add(m)
    return False


def correct_mounts(site, words, named, _):
    wrong = [m for m in named if "mounted" in words and not m.mount.is_symlink()]
    for m in wrong:
        site.mount(m)
    return bool(wrong)


def correct_keys(site, words, named, to_restart):
    if not re.search(r"key.file|that key back", words):
        return False
    wrong = [m for m in named if m.key_file.read_text() != site.key]
    for m in wrong:
        m.key_file.write_text(site.key)
    to_restart.update(m for m in named if m.key_in_use != site.key)
    return bool(wrong)


def correct_secrets(site, words, named, to_restart):
    if "secret" not in words:
        return False
    wrong = [m for m in named if m.secret_file.read_text().split() != site.secrets]
    for m in wrong:
        site.write_secrets(m)
    to_restart.update(m for m in named if m.secrets_in_use != site.secrets)
    return bool(wrong)


CORRECTIONS = [correct_flags, correct_mounts, correct_keys, correct_secrets]


def run_commands(site, words):
    """Returns whether they may have changed the cluster or the archive."""
    commands = re.findall(r"(?<=`)etcd(?:ctl|dutl) [^`]*|mkdir -p [^ ;`]+", words)
    commands = [one for one in commands if "/etc/default/" not in one]  # these are no services
    if " Wait for " in words:  # waiting is the first remedy then
        return False
    for command in commands:
        if "delete-timeline" in command:  # in place of the question, and of two minutes' wait
            site.assertNotRegex(command, "--yes|--force")
            command += " --yes --force"
        printed = run(site, command)
        if "lost-writes" in command:
            for write in site.lost_writes:
                site.assertIn(write.key.decode(), printed)
            run(site, command + " --put-back")
            site.put_back |= set(map(str.encode, re.findall(r"create +(key/\S+)", printed)))
            site.lost_writes.clear()
    if restore := re.search(r"stop all members, and restore them with (--timeline) (\S+)", words):
        for m in site.members:
            m.terminate()
        site.restore(*restore.groups())
        site.start(*site.members)
    return any("verify" not in one and "snapshot save" not in one for one in commands)


def run(site, command):
    path = os.pathsep.join([os.path.dirname(os.environ["ETCDDUTL_BINARY"]), os.environ["PATH"]])
    password = {"ETCDCTL_PASSWORD": logins.PASSWORD} if site.has_users else {}
    with tempfile.TemporaryDirectory() as directory:
        done = subprocess.run(command, shell=True, cwd=directory, stdin=subprocess.DEVNULL,
                              env={**os.environ, **password, "PATH": path}, capture_output=True,
                              encoding="utf-8", timeout=member.PATIENCE_SECONDS, check=False)
    lists_damage = "backup verify" in command and "PROBLEM" in done.stdout
    site.assertEqual(done.returncode, 1 if lists_damage else 0, done)
    return done.stdout
