"""Operators' accidents on an Installation. Each takes the installation and one of its members."""

import os
import secrets
import shutil

import api
import logins
import member
import remedies


def misconfigure(site, members, flag, value):
    for m in members:
        m.settings[flag] = value
    site.restart(*members)


def lists_only_itself(site, m):
    misconfigure(site, [m], "initial-cluster", site.machines.initial_cluster([m]))


def lists_old_addresses(site, m):
    old = [f"{other.name}={m.peer_scheme}://127.0.0.1:{member.free_port()}"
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


def authentication_is_turned_on(site, m):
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
    site.lost_writes.clear()
    for path in [*site.share.glob("*/*/base/[!.]*"), *site.share.glob("*/*/log/[!.]*")]:
        path.unlink(missing_ok=True)


def power_cut(site, _):
    for m in site.members:
        m.kill()
    site.start(*site.members)


def rehearsal(site, _):
    m, = site.cluster(1, scheme=site.machines.scheme).members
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
    site.await_last_write()
    site.lost_writes.append(site.writes.pop())
    others = [other for other in site.members if other is not m]
    site.lose_disks(*others)
    for other in others:
        other.launch()
    site.start(m, flags=["--force-new-cluster", "--force-new-cluster-bump-amount=1000000000"])
    site.await_ready(*others)


def all_started_empty(site, _):
    site.await_last_write()
    site.lose_disks(*site.members)
    site.start(*site.members, flags=["--initial-cluster-state=new"])  # `auto` would wait
    remedies.follow_until(site, lambda report: report["status"] == "ok")


def the_share_is_emptied(site, _):
    site.lost_writes.clear()
    site.share.rename(site.share.with_name("lost"))
    site.share.mkdir(exist_ok=True)


def take_new_address(site, m):
    """Returns the member's ID. As in the manual, only its own settings get the address."""
    m.peer_port = member.free_port()
    m.peer_url = f"{m.peer_scheme}://{m.host}:{m.peer_port}"
    m.settings |= {"initial-advertise-peer-urls": m.peer_url,
                   "initial-cluster": site.machines.initial_cluster()}
    return site.ask(m, lambda client: client.status()).header.member_id


def an_address_changes(site, m):
    own_id = take_new_address(site, m)
    request = api.message("MemberUpdateRequest")(ID=own_id, peerURLs=[m.peer_url])
    other = next(other for other in site.members if other is not m)
    m.terminate()
    site.ask(other, lambda client: client.MemberUpdate(request, timeout=5))
    site.start(m)


def two_addresses_change(site, m):
    for other in site.members:
        if other is not m:
            an_address_changes(site, other)


def a_machine_was_replaced(site, m):
    request = api.message("MemberRemoveRequest")(ID=take_new_address(site, m))
    other = next(other for other in site.members if other is not m)
    site.lose_disks(m)
    # A removal that has timed out may have succeeded.
    site.ask(other, lambda client: (
        len(client.MemberList(api.message("MemberListRequest")(), timeout=5).members) == 2
        or client.MemberRemove(request, timeout=5)))
    site.start(m)


def the_wal_gets_its_own_disk(site, m):
    m.terminate()
    m.settings["wal-dir"] = m.disks["wal-dir"] = os.path.join(m.scratch, "wal")
    shutil.move(m.wal_dir(), m.disks["wal-dir"])
    site.start(m)


def archives_go_to_the_data_disks(site, _):
    for m in site.members:
        misconfigure(site, [m], "backup-url", f"file://{m.data_dir}/backup")


def use_a_secret(site):
    if not site.secret_flag:
        site.secret_flag = "join-secret-file"
        for m in site.members:
            misconfigure(site, [m], site.secret_flag, m.secret_file)


def a_rotation_misses_a_restart(site, m):
    use_a_secret(site)
    site.secrets = site.secrets[1:] or [secrets.token_hex(32)]
    for each in site.members:
        site.write_secrets(each)
    site.restart(*(other for other in site.members if other is not m))


def a_secret_file_is_overwritten(site, m):
    use_a_secret(site)
    m.secret_file.write_text(secrets.token_hex(32))


def a_restart(site, m):
    site.restart(m)


# These need a healthy cluster, so they come first.
EVENTS = [power_cut, rehearsal, a_disk_was_replaced, a_stale_survivor_was_forced,
          all_started_empty, an_address_changes, two_addresses_change, a_machine_was_replaced]
MISTAKES = [lists_only_itself, lists_old_addresses, has_another_token, lacks_auto,
            has_a_short_retention, others_allow_no_learner, authentication_is_turned_on,
            one_boots_without_the_share, all_boot_without_the_share, key_files_are_overwritten,
            a_job_deletes_backups, the_share_is_emptied, archives_go_to_the_data_disks]
# A restart of the member would end these, or cut it off, so they come last.
UNTIL_A_RESTART = [a_rotation_misses_a_restart, a_secret_file_is_overwritten]
