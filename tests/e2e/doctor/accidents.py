"""Operators' accidents on an Installation, and the remedies that doctor prints.

A remedy sees only doctor's condition. It does not know which accident has happened.
"""

import pathlib
import re
import secrets

import api
import logins
import member


def misconfigure(site, members, flag, value):
    for m in members:
        m.settings[flag] = value
    site.restart(*members)


def lists_only_itself(site, m):
    misconfigure(site, [m], "initial-cluster", site.machines.initial_cluster([m]))


def lists_old_addresses(site, m):
    old = [f"{other.name}=http://127.0.0.1:{member.free_port()}"
           for other in site.members if other is not m]
    misconfigure(site, [m], "initial-cluster", ",".join([f"{m.name}={m.peer_url}", *old]))


def has_another_token(site, m):
    misconfigure(site, [m], "initial-cluster-token", "typo")


def lacks_auto(site, m):
    misconfigure(site, [m], "initial-cluster-state", "existing")


def has_a_short_retention(site, m):
    misconfigure(site, [m], "backup-retention", "4s")


def others_allow_no_learner(site, m):
    misconfigure(site, [other for other in site.members if other is not m], "max-learners", "0")


def authentication_without_a_secret(site, m):
    with api.Client(m.endpoint) as client:
        logins.turn_on(client)
    site.has_users = True


def unmount(m):
    if m.mount.is_symlink():
        m.mount.unlink()
        m.mount.mkdir()


def one_boots_without_the_share(site, m):
    m.kill()
    unmount(m)
    site.start(m)


def all_boot_without_the_share(site, _):
    for m in site.members:
        m.kill()
        unmount(m)
    site.start(*site.members)


def key_files_are_overwritten(site, _):
    key = secrets.token_hex(32)
    for m in site.members:
        m.key_file.write_text(key)


def a_job_deletes_backups(site, _):
    for path in [*site.share.glob("*/*/base/[!.]*"), *site.share.glob("*/*/log/[!.]*")]:
        path.unlink(missing_ok=True)


def power_cut(site, _):
    for m in site.members:
        m.kill()
    site.start(*site.members)


def rehearsal(site, _):
    m, = site.cluster(1).members
    site.set_up_machine(m)
    m.settings["initial-cluster"] = f"{m.name}={m.peer_url}"
    site.start(m, flags=["--backup-restore-if-empty", "--backup-read-only"])
    site.ask(m, lambda client: client.put(b"key/rehearsal", b""))
    m.terminate()


def a_disk_was_replaced(site, m):
    site.lose_disks(m)
    site.start(m)


def a_stale_survivor_was_forced(site, m):
    site.keys(m)  # it has all writes so far
    m.terminate()
    site.write()
    site.await_archived()
    site.writes.pop()
    others = [other for other in site.members if other is not m]
    site.lose_disks(*others)
    for other in others:
        other.launch()
    site.start(m, flags=["--force-new-cluster", "--force-new-cluster-bump-amount=1000000000"])
    site.await_ready(*others)


# These need a healthy cluster, so they come first.
EVENTS = [power_cut, rehearsal, a_disk_was_replaced, a_stale_survivor_was_forced]
MISTAKES = [lists_only_itself, lists_old_addresses, has_another_token, lacks_auto,
            has_a_short_retention, others_allow_no_learner, authentication_without_a_secret,
            one_boots_without_the_share, all_boot_without_the_share, key_files_are_overwritten,
            a_job_deletes_backups]


def correct_named_flags(site, detail):
    if "Give all members the same --join-secret-file" in detail:
        secret = pathlib.Path(site.members[0].scratch, "join.secret")
        secret.write_text(site.key[::-1])
        site.common["join-secret-file"] = secret
    named = re.findall(r"--([a-z-]+)", detail)
    for m in site.members:
        corrected = {flag: value for flag, value in m.settings.items() if flag not in named}
        right = site.right_settings(m)
        corrected |= {flag: right[flag] for flag in named if flag in right}
        if corrected != m.settings:
            m.settings = corrected
            site.restart(m)


def apply_remedy(site, condition):
    """Does nothing for a condition that ends by itself."""
    name, words = condition["name"], f"{condition['detail']} {condition['remedy']}"
    m = next((m for m in site.members if m.name == condition["member"]), None)
    if name in ("settings_differ", "cannot_rejoin"):
        correct_named_flags(site, condition["detail"])
    elif name == "force_flag_set":
        site.restart(m)
    elif name.startswith("backup_"):
        if "mounted" in words:
            site.mount(m)
        if re.search(r"key.file|that key back", words):
            m.key_file.write_text(site.key)
        if not m.mount.is_symlink() or m.key_file.read_text() != site.key:
            return
        if named := re.search(r"prune URL (--timeline ([^ `]+)[^`]*)", words):
            # Several members report the same timeline.
            if named[2] in site.backup(m, "list"):
                site.backup(m, "prune", *named[1].split(), "--yes")
        elif "--accept-loss" in words and "several clusters" not in str(site.examine()):
            site.backup(m, "prune", "--accept-loss")
