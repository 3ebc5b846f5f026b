"""Secret and password files as people save them, and many logins at once."""

import os
import pathlib
import subprocess
import unittest

import case
import logins

_SECRET = "a secret of enough bytes"
# The file, and the secret in it. A secret that differs from what an editor shows needs a warning.
_FILES = {
    _SECRET: _SECRET,
    f"{_SECRET}\n": _SECRET,
    f"{_SECRET}\r\n\r\n\n": _SECRET,
    f"\ufeff{_SECRET}\r\n": f"\ufeff{_SECRET}",
    f"\n{_SECRET}\n": f"\n{_SECRET}",
    f"{_SECRET} \n": f"{_SECRET} ",
    f"{_SECRET}\n\t\n": f"{_SECRET}\n\t",
    f"-----\n{_SECRET}\n": f"-----\n{_SECRET}",
}


class SecretsTest(case.MemberTest):
    def with_file(self, content):
        """A member that uses one file for all its secrets."""
        m = self.member("--bcrypt-cost", "4")
        path = pathlib.Path(m.scratch, "secret")
        path.write_bytes(content)
        m.environment["ETCD_ROOT_PASSWORD_FILE"] = str(path)
        m.args += [f"--join-secret-file={path}",
                   f"--auth-token=jwt,sign-method=HS256,priv-key={path}"]
        return m

    def test_invisible_bytes_are_dropped_or_named(self):
        for text, secret in _FILES.items():
            with self.subTest(text=text), self.with_file(text.encode()).start() as m:
                logins.log_in(self.client(m), "root", secret)
                log = m.log_text()
                for source in "ETCD_ROOT_PASSWORD_FILE", "--join-secret-file":
                    self.assertEqual(f"{source}: the secret includes" in log, secret != _SECRET)
                self.assertEqual("the JWT secret includes" in log, text != _SECRET)
                self.assertNotIn(_SECRET, log)

    def test_each_weak_secret_works_and_gets_a_warning(self):
        for secret, warnings in ("-" * 40, 4), ("6f1c0a9e4b7d2385c1e09f7a3b5d8246", 0):
            m = self.with_file(secret.encode())
            os.mkdir(f"{m.scratch}/store")
            m.args += [f"--backup-url=file://{m.scratch}/store",
                       f"--backup-key-file={m.scratch}/secret"]
            logins.log_in(self.client(m.start()), "root", secret)
            self.assertEqual(m.log_text().count("is a weak secret"), warnings)
            self.assertNotIn(secret, m.log_text())

    def test_a_password_that_cannot_work_as_it_is_saved_is_trimmed(self):
        for password, encoding in ((_SECRET, "utf-16-le"), (_SECRET, "utf-16-be"),
                                   ("p" * 72, "utf-8")):
            with self.with_file(f"\ufeff{password}\r\n".encode(encoding)).start() as m:
                logins.log_in(self.client(m), "root", password)
        m = self.with_file(f"{_SECRET}\u0416".encode("utf-16"))
        self.assertEqual(m.run_to_end(), 1)
        self.assertIn("save it as UTF-8", m.log_text())

    def test_etcddutl_reads_a_password_file_from_windows(self):
        m = self.with_file(_SECRET.encode()).start()
        for encoding in "ascii", "utf-16":
            run = subprocess.run(
                [os.environ["ETCDDUTL_BINARY"], "du", "--endpoints", m.endpoint, "--user", "root"],
                input=f"{_SECRET}\r\n".encode(encoding), capture_output=True, check=False)
            self.assertEqual(run.returncode, 0, run.stderr)

    def test_many_logins_of_one_user_get_a_signed_token(self):
        m = self.with_file(_SECRET.encode())
        m.args += ["--bcrypt-cost", "12"]  # so that they arrive during one check
        client = self.client(m.start())
        login = logins.AuthenticateRequest(name="root", password=_SECRET)
        calls = [client.Authenticate.future(login, timeout=60) for _ in range(500)]
        for token in {call.result().token for call in calls}:
            self.client(m, metadata=[("token", token)]).put(b"k", b"v")

    def test_logins_have_the_priority_of_other_requests(self):
        pid = self.with_file(_SECRET.encode()).start().process.pid
        [thread] = [int(task.name) for task in pathlib.Path(f"/proc/{pid}/task").iterdir()
                    if (task / "comm").read_text() == "etcdd-passwords\n"]
        self.assertEqual(*(os.getpriority(os.PRIO_PROCESS, each) for each in (thread, pid)))


if __name__ == "__main__":
    unittest.main()
