"""Authentication on real members: clusters, restarts, certificates, signed tokens, and that no
secret is written down."""

import json
import os
import shutil
import subprocess
import tempfile
import unittest
import urllib.error
import urllib.request

import grpc

import api
import certificates
import member
from case import ProcessesTest
from etcdctl import Etcdctl
from logins import PASSWORD, AuthenticateRequest, UserAddRequest, add_user, log_in, turn_on

_FAST = ("--bcrypt-cost", "4")


def core_of(pid):
    """The memory that a core file of the process would hold."""
    parts = []
    with open(f"/proc/{pid}/smaps", encoding="utf-8") as maps, \
            open(f"/proc/{pid}/mem", "rb", buffering=0) as memory:
        for line in maps:
            words = line.split()
            if "-" in words[0] and not words[0].endswith(":"):
                begin, end = (int(number, 16) for number in words[0].split("-"))
                is_readable = words[1][0] == "r" and "[v" not in line
            elif words[0] == "VmFlags:" and is_readable and "dd" not in words:
                memory.seek(begin)
                parts.append(memory.read(end - begin))
    return b"\n".join(parts)


class AuthTest(ProcessesTest):

    def put(self, client, key, metadata=None):
        return client.Put(api.PutRequest(key=key, value=b"v"), timeout=20, metadata=metadata)

    def test_no_name_breaks_the_snapshot(self):
        client = self.client(self.member(*_FAST).start())
        for add, request in ((client.RoleAdd, api.message("AuthRoleAddRequest")),
                             (client.UserAdd, UserAddRequest)):
            add(request(name="n" * 32768), timeout=20)
            with self.assertRaises(grpc.RpcError) as refused:
                add(request(name="n" * 32769), timeout=20)
            self.assertIn("use at most 32768 bytes", refused.exception.details())
        pieces = client.Snapshot(api.message("SnapshotRequest")(), timeout=20)
        self.assertIn(b"n" * 32768, b"".join(piece.blob for piece in pieces))

    def test_many_logins_of_one_user_at_once(self):
        client = self.client(self.member("--bcrypt-cost", "8").start())
        turn_on(client)
        login = AuthenticateRequest(name="root", password=PASSWORD)
        calls = [client.Authenticate.future(login, member.PATIENCE_SECONDS) for _ in range(100)]
        self.assertEqual(len({call.result().token for call in calls}), 100)

    def denied(self, text, client, key, metadata=None):
        with self.assertRaises(grpc.RpcError) as caught:
            self.put(client, key, metadata)
        self.assertIn(text, caught.exception.details())

    def metric(self, of, name):
        page = urllib.request.urlopen(f"http://{of.endpoint}/metrics", timeout=20).read().decode()
        return float(next(line.split()[1] for line in page.splitlines()
                          if line.startswith(name + " ")))

    # --- clusters

    def test_a_login_counts_on_every_member_at_once(self):  # AUTH-042, AUTH-006
        cluster = self.started(3, *_FAST)
        clients = [self.clients[m] for m in cluster.members]
        turn_on(clients[0], "alice")
        for round_number in range(30):
            here, there = clients[round_number % 3], clients[(round_number + 1) % 3]
            token = log_in(here, "alice")
            self.put(there, b"alice/k", token)  # which may not have applied the login yet
            reply = there.Range(api.RangeRequest(key=b"alice/k", serializable=True), timeout=20,
                                metadata=token)
            self.assertEqual(reply.count, 1)
        self.denied("permission denied", clients[1], b"bob/k", token)
        self.until("one auth revision", lambda: len(
            {self.metric(m, "etcd_debugging_auth_revision") for m in cluster.members}) == 1)
        self.no_errors(cluster)

    def test_restarts_and_images_keep_it(self):  # AUTH-005
        cluster = self.started(3, *_FAST, "--snapshot-count", "50",
                               "--snapshot-catchup-entries", "10")
        turn_on(self.clients[cluster.members[0]], "alice")
        root = log_in(self.clients[cluster.members[0]], "root")
        leader_id = self.clients[cluster.members[0]].Status(
            api.StatusRequest(), timeout=20, metadata=root).leader
        leader = next(m for m in cluster.members if leader_id == self.clients[m].Status(
            api.StatusRequest(), timeout=20, metadata=root).header.member_id)
        lost = next(m for m in cluster.members if m is not leader)
        lost.kill()
        add_user(self.clients[leader], "bob", root)
        for i in range(300):
            self.put(self.clients[leader], b"k%d" % i, root)
        self.truncate_log(leader, root)
        # It has to take in an image, in which there is a user it has not heard of.
        lost.start()
        self.assertIn("applied snapshot", lost.messages())
        client = self.client(lost)
        self.denied("user name is empty", client, b"bob/k")
        bob = log_in(client, "bob")
        self.put(client, b"bob/k", bob)
        self.denied("permission denied", client, b"alice/k", bob)
        # All of them at once.
        for m in cluster.members:
            m.kill()
        cluster.start()
        client = self.client(cluster.members[1], timeout_seconds=10)
        self.denied("user name is empty", client, b"alice/k")
        self.put(client, b"alice/k", log_in(client, "alice"))

    # --- who somebody is

    def test_a_certificate_is_a_login(self):  # AUTH-047, AUTH-048
        scratch = tempfile.mkdtemp(prefix="etcdd-e2e-")
        self.addCleanup(shutil.rmtree, scratch)
        authority = certificates.Authority(scratch)
        server_certificate, server_key = authority.issue("server")
        m = self.member(*_FAST)
        url = f"https://{m.endpoint}"
        m.args += ["--listen-client-urls", url, "--advertise-client-urls", url,
                   "--cert-file", server_certificate, "--key-file", server_key,
                   "--trusted-ca-file", authority.ca, "--client-cert-auth"]
        m.start()

        def ctl(name, *arguments):
            certificate, key = authority.issue(name)
            return Etcdctl(url).run("--cacert", authority.ca, "--cert", certificate, "--key", key,
                                    *arguments)
        ctl("root", "user", "add", f"root:{PASSWORD}")
        ctl("root", "user", "add", "machine", "--no-password")
        ctl("root", "role", "add", "r")
        ctl("root", "role", "grant-permission", "r", "readwrite", "k")
        ctl("root", "user", "grant-role", "machine", "r")
        self.assertEqual(ctl("root", "auth", "enable").out, "Authentication Enabled\n")
        self.assertEqual(ctl("machine", "put", "k", "v").out, "OK\n")
        self.assertIn("permission denied", ctl("machine", "put", "x", "v").err)
        self.assertIn("permission denied", ctl("stranger", "put", "k", "v").err)
        self.assertEqual(ctl("root", "put", "x", "v").out, "OK\n")
        self.assertEqual(ctl("machine", "--user", f"root:{PASSWORD}", "put", "x", "v").out, "OK\n",
                         "a token wins")
        # The gateway does not take the name, and says so.
        certificate, key = authority.issue("machine")
        asked = subprocess.run(["curl", "-sS", "-w", " %{http_code}", "--cacert", authority.ca,
                                "--cert", certificate, "--key", key, "-d", '{"key":"aw=="}',
                                url + "/v3/kv/range"], capture_output=True, check=True, text=True)
        self.assertRegex(asked.stdout, "(?s)^CommonName of client .* 400$")

    def test_the_gateway_takes_tokens(self):
        m = self.member(*_FAST).start()
        turn_on(self.client(m), "alice")

        def post(path, message, token=None):
            request = urllib.request.Request(f"http://{m.endpoint}/v3/{path}",
                                             json.dumps(message).encode(),
                                             {"Authorization": token} if token else {})
            try:
                return 200, json.load(urllib.request.urlopen(request, timeout=20))
            except urllib.error.HTTPError as error:
                return error.code, json.load(error)
        _, login = post("auth/authenticate", {"name": "alice", "password": PASSWORD})
        key = {"key": "YWxpY2U="}
        self.assertEqual(post("kv/put", key, login["token"])[0], 200)
        self.assertEqual(post("kv/put", key, "Bearer " + login["token"])[0], 200)
        denied, no_user = "etcdserver: permission denied", "etcdserver: user name is empty"
        self.assertEqual(post("kv/put", {"key": "Ym9i"}, login["token"]),
                         (403, {"code": 7, "message": denied, "error": denied}))
        self.assertEqual(post("kv/put", key),
                         (400, {"code": 3, "message": no_user, "error": no_user}))
        self.assertEqual(post("kv/put", key, "junk")[0], 401)
        # AUTH-065: the member asks itself as root.
        for page in "health", "readyz":
            with urllib.request.urlopen(f"http://{m.endpoint}/{page}", timeout=20) as answer:
                self.assertEqual(answer.status, 200)

    def test_signed_tokens(self):  # AUTH-043, AUTH-044
        scratch = tempfile.mkdtemp(prefix="etcdd-e2e-")
        self.addCleanup(shutil.rmtree, scratch)
        private, public = os.path.join(scratch, "key"), os.path.join(scratch, "key.pub")
        subprocess.run(["openssl", "genrsa", "-out", private, "2048"], check=True,
                       capture_output=True)
        subprocess.run(["openssl", "rsa", "-in", private, "-pubout", "-out", public], check=True,
                       capture_output=True)
        m = self.member(*_FAST, "--auth-token",
                        f"jwt,sign-method=RS256,pub-key={public},priv-key={private},ttl=10m")
        client = self.client(m.start())
        turn_on(client, "alice")
        token = log_in(client, "alice")
        self.put(client, b"alice", token)
        m.kill()
        m.start()
        client = self.client(m)
        self.put(client, b"alice", token)  # nobody had to remember it
        root = log_in(client, "root")
        client.UserAdd(UserAddRequest(name="bob", password="b"), timeout=20, metadata=root)
        self.put(client, b"alice", token)  # that change does not concern her
        change = api.message("AuthUserChangePasswordRequest")
        for user in ("alice", "root"):
            client.UserChangePassword(change(name=user, password="new"), timeout=20, metadata=root)
        m.kill()
        m.start()
        client = self.client(m)
        self.denied("revision of auth store is old", client, b"alice", token)
        self.assert_code(grpc.StatusCode.INVALID_ARGUMENT, "revision of auth store is old",
                         client.RoleAdd, api.message("AuthRoleAddRequest")(name="r"), timeout=20,
                         metadata=root)
        self.put(client, b"alice", log_in(client, "alice", "new"))

    def test_tokens_that_cannot_be(self):
        for text in ("nonsense", "jwt,sign-method=RS256"):
            m = self.member("--auth-token", text)
            self.assertEqual(m.run_to_end(), 1, text)
            self.assertIn("auth: ", m.log_text())

    # --- secrets

    def test_no_secret_is_written_down(self):  # AUTH-011
        m = self.member("--log-level", "debug")
        # Freed memory keeps its content until it is used again (SECURITY.md). With this setting,
        # only a copy that the member still holds shows in the core file.
        m.environment["MALLOC_CONF"] = "junk:free"
        client = self.client(m.start())
        turn_on(client, "alice")
        token = log_in(client, "alice")
        self.put(client, b"alice", token)
        with self.assertRaises(grpc.RpcError):
            log_in(client, "alice", "almost-" + PASSWORD)
        with self.assertRaises(grpc.RpcError):
            client.UserAdd(UserAddRequest(name="eve", password=PASSWORD), timeout=20,
                           metadata=token)
        self.denied("invalid auth token", client, b"k", [("token", token[0][1][:-1] + "0")])
        metrics = urllib.request.urlopen(f"http://{m.endpoint}/metrics", timeout=20).read()
        for _ in range(1000):  # buffers that the member keeps are used again
            self.put(client, b"alice" + bytes(50), token)
        self.assertEqual(core_of(m.process.pid).count(PASSWORD.encode()), 0)
        m.terminate()
        texts = {"log": m.log_text().encode(), "metrics": metrics}
        self.assertIn(b"invalid password", texts["log"])
        self.assertIn(b"invalid auth token", texts["log"])
        for folder, _, names in os.walk(m.data_dir):
            for name in names:
                with open(os.path.join(folder, name), "rb") as file:
                    texts[name] = file.read()
        for name, text in texts.items():
            self.assertNotIn(PASSWORD.encode(), text, name)
            self.assertNotIn(token[0][1].encode(), text, name)
            if name in ("log", "metrics"):
                self.assertNotIn(b"$2a$", text)
                self.assertNotIn(b"JDJh", text)  # the same in base64


if __name__ == "__main__":
    unittest.main()
