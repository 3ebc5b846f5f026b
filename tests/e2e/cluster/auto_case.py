"""What the tests of --initial-cluster-state=auto share: members that get no command but a start."""

import http.client
import os
import pathlib
import shutil
import ssl
import urllib.parse

import grpc

import api
import member
import polling
from doctor_case import DoctorCase, SideBySide, names
from repair_case import TICKS

AUTO = ("--initial-cluster-state", "auto")
TOKEN = "token-of-the-shop"
SECRET = "0123456789-the-secret-of-the-shop"
SILENT = "founds none until all members"
REMOVED = "an operator has removed this member"
_POLL_SECONDS = 0.1


def side_by_side(loader, *cases):
    """For load_tests. Most of the time of these tests is waiting."""
    return SideBySide(map(loader.loadTestsFromTestCase, cases))


def page(url, ca=None):
    """(status, body), or (None, the error) if nobody answers."""
    parts = urllib.parse.urlsplit(url)
    if parts.scheme == "https":
        connection = http.client.HTTPSConnection(parts.netloc, timeout=5,
                                                 context=ssl.create_default_context(cafile=ca))
    else:
        connection = http.client.HTTPConnection(parts.netloc, timeout=5)
    try:
        connection.request("GET", parts.path)
        response = connection.getresponse()
        return response.status, response.read().decode()
    except (OSError, http.client.HTTPException) as error:
        return None, str(error)
    finally:
        connection.close()


def url_of(m):
    return f"{m.client_scheme}://{m.endpoint}"


def with_metrics_url(m):
    url = f"http://127.0.0.1:{member.free_port()}"
    m.args += ["--listen-metrics-urls", url]
    return url


def file_of(m, name, text):
    """A file that outlasts the member's data."""
    path = pathlib.Path(m.scratch, name)
    path.write_text(text, "utf-8")
    return str(path)


def give_secret(*members, secret=SECRET):
    for m in members:
        m.args += ["--join-secret-file", file_of(m, "join.secret", secret + "\n")]


def launch(*members):
    for m in members:
        m.launch()


def kill(*members):
    for m in members:
        if m.alive():
            m.kill()


def wipe(*members):
    kill(*members)
    for m in members:
        if os.path.exists(m.data_dir):
            shutil.rmtree(m.data_dir)


class AutoCase(DoctorCase):
    """`self.login`: metadata for the requests of these helpers."""

    login = None

    def planned(self, size, *args, state="auto", **options):
        """A cluster that has not started yet."""
        self.shop = self.cluster(size, *TICKS, "--initial-cluster-state", state, *args,
                                 token=TOKEN, **options)
        return list(self.shop.members)

    def await_condition(self, m, name):
        self.report_where(lambda report: name in names(report), m)

    def found(self, members):
        """Starts them, and writes the key that assert_whole looks for."""
        launch(*members)
        for m in members:
            self.await_ready(m)
        self.ask(members[0], lambda client: client.put(b"k", b"v"))
        return members

    def newcomers(self, count, *args):
        """More members, not started. Their list has all members; the old ones keep theirs."""
        made = [self.shop.joiner() for _ in range(count)]
        for m in made:
            m.args += [*AUTO, "--initial-cluster", self.shop.initial_cluster(), *args]
        return made

    def eventually(self, what, holds):
        """The first true value. Errors of requests count as false. A failure shows the logs."""
        def with_logs():
            members = self.shop.members if hasattr(self, "shop") else []
            return what + "".join(f"\n--- {m.name}\n{m.log_text()[-2500:]}"
                                  for m in members if m.process)
        return polling.until(with_logs, holds, pause_seconds=_POLL_SECONDS, ignored=grpc.RpcError)

    def ask(self, m, request):
        """Repeats request(client) until it succeeds. A new connection has no backoff to sit out."""
        def once():
            with api.Client(m.endpoint, 5, self.login) as client:
                return [request(client)]
        return self.eventually(f"an answer of {m.endpoint}", once)[0]

    def await_page(self, m, url, status, text="", ca=None):
        def shown():
            self.assertTrue(m.alive(), m.alive() or m.log_text()[-2500:])
            got, body = page(url, ca)
            return got == status and text in body
        self.eventually(f"{status} {text!r} at {url}", shown)

    def await_ready(self, m):
        self.await_page(m, url_of(m) + "/readyz", 200)

    def assert_waits(self, m, reason, url=None, ca=None):
        """The member comes to give this reason, and is alive for a probe."""
        url = url or url_of(m)
        self.await_page(m, url + "/readyz", 503, reason, ca)
        self.assertEqual(page(url + "/livez", ca)[0], 200)

    def await_doctor_waits(self, m, *flags):
        """Repeats doctor: on a busy machine an answer can miss its two seconds."""
        return self.report_where(lambda report: names(report) == ["member_waits"], m, *flags)

    def listed(self, through):
        """{peer URL: (id, whether it is a learner)}"""
        reply = self.ask(through, lambda client: client.MemberList(
            api.message("MemberListRequest")(linearizable=True), timeout=5))
        found = {one.peerURLs[0]: (one.ID, one.isLearner) for one in reply.members}
        self.assertEqual(len(found), len(reply.members), reply)
        return found

    def assert_whole(self, members):
        """These come to be the voters of one cluster, and each has the data. Returns their ids."""
        for m in members:
            self.await_ready(m)
        listed = self.listed(members[0])
        self.assertEqual({url: learner for url, (_, learner) in listed.items()},
                         {m.peer_url: False for m in members})
        for m in members:
            reply = self.ask(m, lambda client: client.get(b"k"))
            self.assertEqual([pair.value for pair in reply.kvs], [b"v"], m.name)
            self.assertEqual(reply.header.member_id, listed[m.peer_url][0], m.name)
        return [listed[m.peer_url][0] for m in members]

    def assert_returns(self, m, members):
        """With an empty disk it gets a new id, and the others keep theirs."""
        before = self.listed(next(other for other in members if other is not m))
        wipe(m)
        m.launch()
        ids = self.assert_whole(members)
        self.assertEqual([one for one, now in zip(members, ids) if now != before[one.peer_url][0]],
                         [m])
