"""python3-etcd3 (gRPC) with all that it can do, on etcdd and on etcd."""

import io
import queue

import ground

ground.need_packages("etcd-client", "etcd-server", "openssl", "python3-etcd3")

# pylint: disable=wrong-import-position
import etcd3

import certificates
import etcdctl
from beside import BesideEtcdTest, outcome

SECONDS_MAX = 15


def connect(m):
    # Clients share a connection by default, and how long to wait after it broke.
    return etcd3.client(host="127.0.0.1", port=m.port, timeout=SECONDS_MAX,
                        grpc_options={"grpc.use_local_subchannel_pool": 1}.items())


def pair(value, meta):
    """A value with all that the library says about its key."""
    if meta is None:
        return None
    return (value, meta.key, meta.create_revision, meta.mod_revision, meta.version,
            bool(meta.lease_id))


def event(e):
    return type(e).__name__, e.key, e.value, e.prev_value, e.mod_revision, e.version


class PythonEtcd3Test(BesideEtcdTest):
    def test_keys(self):
        def program(m):
            client = connect(m)
            found = []
            for i in (3, 1, 2, 1):
                client.put(f"k/{i}", f"value {i * i}")
            client.put("k0", "outside")
            found.append(client.put("k/1", "new", prev_kv=True).prev_kv.value)
            found.append(pair(*client.get("k/1")))
            found.append(pair(*client.get("none", serializable=True)))
            for order in (None, "ascend", "descend"):
                for target in ("key", "version", "create", "mod", "value"):
                    found.append([pair(*each) for each in client.get_prefix(
                        "k/", sort_order=order, sort_target=target)])
            found.append([pair(*each) for each in client.get_all(keys_only=True)])
            found.append([pair(*each) for each in client.get_range("k/1", "k/3")])
            found += [client.put_if_not_exists("once", "a"), client.put_if_not_exists("once", "b"),
                      client.replace("once", "b", "c"), client.replace("once", "a", "c")]
            found.append(client.delete("k/3", prev_kv=True, return_response=True).prev_kvs[0].value)
            found += [client.delete("k/3"), client.delete_prefix("k/").deleted]
            found.append([pair(*each) for each in client.get_all()])
            found.append(outcome(client.put, "", "no key"))
            found.append(outcome(client.put, "k", "v", lease=7))
            return found
        self.beside(program)

    def test_transactions(self):
        def program(m):
            client = connect(m)
            t = client.transactions
            client.put("a", "1")
            found = []
            for compare in ([t.value("a") == "1"], [t.value("a") != "1"], [t.value("a") > "0"],
                            [t.value("a") < "0"], [t.version("a") == 1, t.create("a") == 2],
                            [t.mod("a") > 2], [t.version("none") == 0], []):
                succeeded, replies = client.transaction(
                    compare=compare, success=[t.put("b", "yes"), t.get("b"), t.delete("e")],
                    failure=[t.get("a"), t.txn([t.value("a") == "1"], [t.put("c", "d")], [])])
                found.append((succeeded, [str(reply)[:40] if not isinstance(reply, list) else
                                          [pair(*each) for each in reply] for reply in replies]))
            found.append(outcome(client.transaction, compare=[],
                                 success=[t.put("twice", "1"), t.put("twice", "2")], failure=[]))
            found.append([pair(*each) for each in client.get_all()])
            return found
        self.beside(program)

    def test_leases(self):
        def program(m):
            client = connect(m)
            lease = client.lease(1000, lease_id=77)
            found = [lease.id, lease.granted_ttl, lease.remaining_ttl in (999, 1000)]
            client.put("b", "1", lease=lease)
            client.put("a", "1", lease=77)
            found += [sorted(lease.keys), [reply.TTL for reply in lease.refresh()]]
            found.append(outcome(client.lease, 10, lease_id=77))
            found.append(outcome(client.lease, 10 ** 10))
            found.append(pair(*client.get("a")))
            lease.revoke()
            found += [client.get("a"), outcome(lease.revoke), client.get_lease_info(77).TTL]
            short = client.lease(1)
            client.put("short", "1", lease=short)
            gone = client.watch_once("short", timeout=SECONDS_MAX)
            found.append(event(gone))
            return found
        self.beside(program)

    def test_watches(self):
        def program(m):
            client = connect(m)
            found = []
            events, cancel = client.watch_prefix("w/", prev_kv=True)
            late = queue.Queue()
            number = client.add_watch_prefix_callback("w/", late.put)
            client.put("w/1", "a")
            client.put("other", "x")
            client.transaction(compare=[], failure=[], success=[
                client.transactions.put("w/1", "b"), client.transactions.put("w/2", "c")])
            client.delete_prefix("w/")
            found.append([event(next(events)) for _ in range(5)])
            cancel()
            found.append([len(late.get(timeout=SECONDS_MAX).events) for _ in range(3)])
            client.cancel_watch(number)
            past, cancel = client.watch("w/1", start_revision=2)
            found.append([event(next(past)) for _ in range(3)])
            cancel()
            found.append(outcome(client.watch_once, "silent", timeout=0.2))
            client.compact(4, physical=True)
            old, cancel = client.watch("w/1", start_revision=1)
            found.append(outcome(next, old))
            cancel()
            found.append(outcome(client.compact, 2))
            found.append(outcome(client.compact, 99))
            return found
        self.beside(program)

    def test_locks(self):
        def program(m):
            client = connect(m)
            mine, other = client.lock("job", ttl=30), client.lock("job", ttl=30)
            found = [mine.acquire(), mine.is_acquired(), other.is_acquired()]
            found.append([reply.TTL for reply in mine.refresh()])
            found.append(outcome(other.acquire, timeout=0))
            found += [other.release(), mine.release(), other.acquire(), other.release()]
            with client.lock("block", ttl=30) as lock:
                found.append(lock.is_acquired())
            found.append(pair(*client.get("/locks/block")))
            return found
        self.beside(program)

    def test_maintenance(self):
        def program(m):
            client = connect(m)
            client.put("k", "v")
            status = client.status()
            found = [status.leader.name, status.db_size > 0, status.raft_term]
            found.append([(each.name, list(each.client_urls) == [f"http://{m.endpoint}"],
                           [alarm.alarm_type for alarm in each.active_alarms])
                          for each in client.members])
            client.defragment()
            found += [client.hash() > 0, list(client.list_alarms())]
            found.append([alarm.alarm_type for alarm in client.create_alarm()])
            found.append([alarm.alarm_type for alarm in client.list_alarms()])
            found.append(outcome(client.put, "k", "w"))
            found.append(pair(*client.get("k")))
            found.append([alarm.alarm_type for alarm in client.disarm_alarm()])
            found += [client.put("k", "w").header.revision, list(client.list_alarms())]
            return found
        self.beside(program)

    def test_snapshot(self):
        """As of etcd, it is a bbolt file (with its SHA-256 behind)."""
        m = self.member().start()
        file = io.BytesIO()
        refused = outcome(connect(m).snapshot, file)
        self.assertIsNone(refused)
        self.assertEqual(file.getvalue()[16:20], b"\xed\xda\x0c\xed")
        self.assertEqual(len(file.getvalue()) % 512, 32)

    def test_authentication(self):
        """With a password the library insists on TLS."""
        def prepare(m):
            m.authority = certificates.Authority(m.scratch)
            certificate, key = m.authority.issue("server")
            m.client_scheme, m.ready = "https", "serving client traffic securely"
            m.args += ["--cert-file", certificate, "--key-file", key]

        def program(m):
            ctl = etcdctl.Etcdctl(m.endpoint)
            for command in ("user add root:secret", "user grant-role root root", "role add app",
                            "role grant-permission app readwrite --prefix app/",
                            "user add app:pass", "user grant-role app app", "auth enable"):
                result = ctl.run("--cacert", m.authority.ca, *command.split())
                self.assertEqual(result.code, 0, (command, result))

            def login(password):
                return etcd3.client(host="127.0.0.1", port=m.port, ca_cert=m.authority.ca,
                                    user="app", password=password, timeout=SECONDS_MAX)
            client = login("pass")
            client.put("app/k", "v")
            t = client.transactions
            events, cancel = client.watch("app/k", start_revision=1)
            seen = next(events).value
            cancel()
            return [seen, pair(*client.get("app/k")), outcome(client.get, "k"),
                    outcome(client.put, "k", "v"), outcome(login, "wrong"),
                    outcome(client.transaction, compare=[], failure=[],
                            success=[t.get("app/k"), t.get("k")])]
        self.beside(program, prepare=prepare)

    def test_members(self):
        def add(client):
            try:
                return client.add_member(["http://127.0.0.1:1"])
            except etcd3.exceptions.ConnectionFailedError:
                return None

        def program(cluster):
            client = connect(cluster.members[0])
            names = sorted(each.name for each in client.members)
            # Members take no change before they have been connected for five seconds.
            added = self.until("a member is added", lambda: add(client))
            found = [names, added.name, list(added.peer_urls), len(list(client.members))]
            added.update(["http://127.0.0.1:2"])
            found.append(sorted(list(each.peer_urls) == ["http://127.0.0.1:2"]
                                for each in client.members))
            added.remove()
            there = list(next(client.members).peer_urls)
            found.append(outcome(client.add_member, there))
            found += [len(list(client.members)), outcome(client.remove_member, added.id),
                      outcome(client.update_member, 5, ["http://127.0.0.1:3"])]
            return found
        self.beside_cluster(program)

    def test_a_server_that_is_gone(self):
        def program(m):
            client = connect(m)
            client.put("k", "v")
            events, _ = client.watch("k")
            m.kill()
            found = [outcome(client.get, "k")[0], outcome(next, events)[0]]
            m.start()
            return found + [pair(*connect(m).get("k"))]
        self.beside(program)


if __name__ == "__main__":
    ground.main()
