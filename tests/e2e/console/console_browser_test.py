#!/usr/bin/env python3
"""Every view of the console, in a real browser, against a cluster of three."""

import gzip
import json
import re

from selenium.webdriver.common.keys import Keys

import logins
import own_network
from browser import Browser
from console_case import ConsoleCase, console_url, field, kubernetes_object
from doctor_case import utl

FLAGS = ("--enable-console", "--console-allow-changes", "--bcrypt-cost", "4")
MARKUP = b"<script>document.title='ran'</script><img src=x onerror=alert(1)>\"'&amp;"
VIEWS = ("", "keys", "key?key=/a/k", "history?key=/a/k", "live", "load", "leases", "quotas")
POD_FIELDS = """metadata:
  name: web-1
  namespace: shop
  creationTimestamp: 2026-01-01T00:00:00Z
  labels:
    app: web
spec:
  volumes:
  - name: tmp
    emptyDir: {}
  containers:
  - name: web
    args:
    - -a
    - -b
    resources:
      limits:
        cpu: 100m
  terminationGracePeriodSeconds: 9223372036854775807
  nodeName: node-7
  hostNetwork: true
  999: "new\""""


class BrowserTest(ConsoleCase):

    @classmethod
    def setUpClass(cls):
        cls.browser = Browser()
        cls.addClassCleanup(cls.browser.close)

    def open(self, size=3, flags=FLAGS):
        """The page of a member that does not lead, if there is one; returns a client of it."""
        self.members = self.started(size, *flags)
        self.leader = self.leader_of(self.members)
        self.served_by = next((m for m in self.members.members if m is not self.leader),
                              self.leader)
        self.browser.errors()
        if "--enable-console" in flags:
            self.browser.open(console_url(self.served_by))
        return self.clients[self.served_by]

    def tearDown(self):
        errors = self.browser.errors()
        self.browser.driver.get("about:blank")
        self.assertEqual(errors, [])

    def log_in(self, user, password=logins.PASSWORD):
        self.browser.type("[name=user]", user)
        self.browser.type("[name=password]", password + Keys.ENTER)

    def test_the_overview_follows_a_killed_leader_and_its_own_member(self):
        client = self.open()
        page = self.browser
        page.sees("All is well; the cluster can lose 1 member.", "leader",
                  "Continuous backup is off")
        client.put(b"k", b"v")
        page.until("plot", lambda: " m0 " in page.one("canvas").get_attribute("aria-label"))
        client.alarm(action=1, member=client.status().header.member_id, alarm=1)
        page.sees("Requests fail", "The alarm NOSPACE is in force", "etcdctl alarm disarm")
        client.alarm(action=2, member=client.status().header.member_id, alarm=1)
        self.leader.kill()
        page.sees("needs attention; it cannot lose a member",
                  f"{self.leader.name}: The member does not answer")
        self.assertEqual(page.errors(), [])
        self.served_by.kill()
        page.sees("The member is away", "Members", "Health is unknown")
        self.served_by.launch()
        page.until("the member", lambda: "The member is away" not in page.text())
        self.leader.start()
        page.sees("All is well", "The last hour")
        page.until("both crashes", lambda: page.texts("td:nth-child(4) .badge") == ["1", "1"])
        self.assertEqual([e for e in page.errors() if "net::ERR_" not in e], [])

    def test_without_a_quorum_the_overview_says_that_first_and_has_the_commands_of_doctor(self):
        self.open()
        page = self.browser
        for other in self.members.members:
            if other is not self.served_by:
                other.kill()
        page.until("the headline", lambda: "".join(page.texts(".verdict.bad h1")).startswith(
            "There is no quorum. Requests fail"))
        report = json.loads(
            utl("doctor", "-w", "json", "--endpoints", self.served_by.endpoint).stdout)
        remedy, = (one["remedy"] for one in report["conditions"] if one["name"] == "no_quorum")
        commands = re.findall("`([^`]+)`", remedy)
        self.assertIn("etcddutl failover", commands[-1])
        page.until(commands, lambda: set(commands) <= set(page.texts(".verdict code")))

    def test_the_overview_shows_the_answers_of_doctor_and_a_standby(self):
        auto = "--initial-cluster-state=auto"
        self.open(flags=(*FLAGS, auto, "--leader-priority=37"))
        standby = self.members.joiner()
        standby.args += [auto, "--standby"]
        standby.start()
        page = self.browser
        page.until("the answers", lambda: page.texts(".answers .badge") == ["yes", "yes", "no"])
        page.sees("there is no restore", "3 of 3 voters", "all 4 members", "no member uploads")
        page.until("the standby's lag", lambda: any(
            "standby" in row and "at most" in row for row in page.texts("tr")))
        page.until("the priorities", lambda: page.texts("td:nth-child(3)")[:3] == ["37"] * 3)

    def test_the_overview_shows_what_the_member_says_or_that_health_is_unknown(self):
        self.open(1)
        page = self.browser
        base = {"time": "1767225900", "answers": {"failure": {}, "rejoin": {}, "restore": {}},
                "members": [{"id": "7", "name": "bTE=", "vitals": {"notes": ["Odd."]}}]}
        healthy = {**base, "summary": "Fine."}
        unsure = {"name": "c", "member_id": "255", "cause": "Unsure.", "remedy": "Look."}
        ill = {**base, "summary": "Ill.", "conditions": [
            {"name": "y", "severity": "WARNING", "cause": "Slow.", "remedy": "Wait."},
            {**unsure, "member_id": "7"},
            {"name": "z", "severity": "CRITICAL", "member_id": "7", "since": "1767225600",
             "cause": "Full.", "detail": MARKUP.decode(), "remedy": "Run `etcdctl compact`."},
            unsure]}

        def shows(answer, color, *texts):
            page.answer_overview(answer)
            page.until(texts, lambda: any(
                all(text in verdict for text in texts)
                for verdict in page.texts(f".verdict.{color}")))
        shows(ill, "bad", "Ill.", MARKUP.decode(), "Remedy: Run etcdctl compact.",
              "z, since 2026-01-01T00:00:00Z (5 min)")
        page.sees("Note on m1: Odd.")
        page.until("the member's order", lambda: page.texts(".verdict strong") ==
                   ["Cluster: Slow.", "m1, ff: Unsure.", "m1: Full."])
        shows({**base, "summary": "Hard to say.", "conditions": [unsure]}, "unknown", "Hard to say")
        cut_off = {**base, "conditions": [{**unsure, "name": "no_quorum"}]}
        shows({**cut_off, "summary": "Alone."}, "unknown", "There is no quorum. Alone.")
        shows({**cut_off, "summary": "Led.", "leader": "255"}, "unknown", "Led.")
        self.assertNotIn("There is no quorum.", page.text())
        for answer, why in (({"error": {"code": 14, "message": "no"}}, "request failed"),
                            (None, "no recent answer")):
            shows(healthy, "good", "Fine.")
            shows(answer, "unknown", "Health is unknown", why)
            self.assertNotIn("Fine.", page.text())

    def test_keys_and_values_stay_text(self):
        client = self.open()
        page = self.browser
        client.put(b"/odd/" + MARKUP.replace(b"/", b"|"), MARKUP)
        client.put(b"/odd/\xff\x00\\\xe2\x80\xae\xc3\xa9?a=b#c%", b"\xff\xfe\x00")
        client.put(b"/odd/large", b"x" * 1_499_997 + b"end")
        client.put(b"/odd/json", b'{"id":9007199254740993,"a":["<b>"]}')
        page.click("Keys", "nav")
        page.click("/odd/")
        page.sees("1.5 MB", "live data")
        for name, shown in ((MARKUP.replace(b"/", b"|").decode(), MARKUP.decode()),
                            (r"\xff\x00\\\xe2\x80\xaeé?a=b#c%", "ff fe 00"),
                            ("json", '"id": 9007199254740993')):
            page.click(name)
            page.sees("Changed at revision", shown)
            page.driver.refresh()
            page.sees(shown)
            page.driver.back()
        page.click("large")
        page.click("Show all 1,500,000 characters")
        page.sees("xend")
        client.put(b"/odd/large", b"x" * 1_499_997 + b"END")
        page.click("History")
        page.sees("xend", "xEND")
        page.go("keys")
        page.type("main input", "script" + Keys.ENTER)
        page.sees("1 key found", "<script>")
        page.go("load")
        page.sees("Callers", "/odd/", "No watcher has been behind")
        self.assertEqual(page.all("main script, main img, main b"), [])
        self.assertEqual(page.driver.title, "Load · etcdd")

    def test_objects_of_kubernetes_and_secrets(self):
        client = self.open(1)
        page = self.browser
        volume = field(1, b"tmp") + field(2, field(2, field(1, b"")))
        limits = field(1, field(1, b"cpu") + field(2, field(1, b"100m")))
        container = field(1, b"web") + field(4, b"-a") + field(4, b"-b") + field(8, limits)
        client.put(b"/r/pod", kubernetes_object(b"Pod", b"shop", b"web-1", field(
            2, field(1, volume) + field(2, container) + field(4, 2**63 - 1) + field(6, b"") +
            field(10, b"node-7") + field(11, 1) + field(999, b"new")), [(b"app", b"web")]))
        client.put(b"/r/map", kubernetes_object(b"ConfigMap", b"shop", b"web", field(
            2, field(1, b"a.conf") + field(2, b"\n\tone\ntwo\n!!"))))
        client.put(b"/r/rare", kubernetes_object(b"Rare", b"shop", b"r", field(2, field(7, 5))))
        for password in (b"hunter2", b"hunter3"):
            client.put(b"/r/db", kubernetes_object(b"Secret", b"shop", b"db", field(2, password)))
        client.put(b"/r/sealed", b"k8s:enc:aescbc:v1:key1:\x01\x02")
        page.go("key?key=/r/pod")
        page.sees("Pod (v1)", "app=web", POD_FIELDS)
        page.click("All fields")
        page.sees('dnsPolicy: ""')
        page.go("key?key=/r/map")
        page.sees("data:\n  a.conf: |\n    \n    \tone\n    two\n    !!")
        page.go("key?key=/r/rare")
        page.sees("  name: r\n", "2:\n  7: 5")
        page.go("key?key=/r/sealed")
        page.sees("encrypted by Kubernetes (aescbc)", "Encrypted with\nkey1")
        for view in ("key", "history"):
            page.go(f"{view}?key=/r/db")
            page.sees("This may be a secret")
            self.assertNotIn("hunter", page.driver.page_source)
            page.click("Show the secret")
            page.sees("hunter3")

    def test_only_text_that_the_editor_keeps_can_be_edited(self):
        client = self.open(1)
        page = self.browser
        for i, value in enumerate((
                kubernetes_object(b"Pod", b"shop", b"web"), b"k8s\0cut", field(1, b"p" * 40),
                b"k8s:enc:kms:v2:name:printable", gzip.compress(b"text"), b"\xd9\xd9\xf7\xa0",
                b"caf\xe9", b"a\0b", b"a\r\nb", b"a\rb")):
            client.put(b"%d" % i, value)
            page.go(f"key?key={i}")
            page.sees(f"Changed at revision\n{i + 2}\n", "Delete")
            self.assertRegex(page.text(), "Use (kubectl edit|etcdctl put)", value)
            self.assertNotIn("Edit", [button.text for button in page.all("button")], value)
        text = "\ufeff\n\t\\x41 e\u0301\u2028\u0085\U0001f600 \n".encode()
        client.put(b"text", text)
        page.go("key?key=text")
        page.click("Edit")
        page.one("textarea").send_keys("!")
        page.click("Review")
        page.click("Save")
        self.until("the edit", lambda: client.value(b"text") == text + b"!")

    def test_an_edit_that_breaks_json_is_pointed_out(self):
        client = self.open(1)
        page = self.browser
        client.put(b"plain", b'{"a":1}')
        client.put(b"custom", b'{"apiVersion":"a/v1","kind":"A"}')
        for key, shown in (("plain", "is not valid JSON"), ("custom", "Kubernetes cannot read")):
            page.go(f"key?key={key}")
            page.click("Edit")
            page.one("textarea").send_keys("}")
            page.click("Review")
            page.sees(shown)
        self.assertEqual(page.all("dialog"), [])
        page.one("textarea").send_keys(Keys.BACKSPACE + " ")
        page.click("Review")
        page.sees("This bypasses kube-apiserver")

    def test_keys_opens_with_the_largest_prefixes(self):
        client = self.open(1)
        page = self.browser
        keys = [b"compact_rev_key", *(b"/registry/kind%02d/k" % i for i in range(60)),
                *(b"/registry/pods/%d" % i for i in range(20400))]
        for i in range(0, len(keys), 128):
            client.txn([{"request_put": {"key": key}} for key in keys[i:i + 128]])
        for prefix in ("", "/", "/registry/"):
            page.open(page.url, f"keys?prefix={prefix}")
            page.sees("Not on this page: 11 keys, 198 B (< 1 %).")
            self.assertEqual(page.one("td .name").text, "/registry/pods/"[len(prefix):])
        page.open(page.url, "keys")
        page.sees("compact_rev_key", "kind48/")
        page.click("Next")
        page.sees("kind49/", "kind59/", "Not on this page: 20,449 keys")
        page.one("h1 a").send_keys(Keys.ENTER)
        page.sees("All keys")
        view = page.driver.switch_to.active_element
        self.assertEqual((view.tag_name, view.value_of_css_property("outline-style")),
                         ("main", "none"))

    def test_pages_of_a_level_have_each_key_once(self):
        client = self.open(1)
        page = self.browser
        client.txn([{"request_put": {"key": b"/w/%03d" % i, "value": b"v" * (i % 7)}}
                    for i in range(120)])
        for order in ("name", "size"):
            page.go(f"keys?prefix=/w/&order={order}")
            names = []
            for count in (50, 50, 20):
                def next_page():
                    shown = page.driver.execute_script(
                        "return [...document.querySelectorAll('td .name')].map((a) => a.text)")
                    return len(shown) == count and shown[0] not in names and shown
                names += page.until("page", next_page)
                if count == 50:
                    page.click("Next")
            self.assertEqual(sorted(names), ["%03d" % i for i in range(120)])
            page.go("quotas")
            page.sees("No prefix has a quota")

    def test_changes_show_what_they_do_and_overwrite_nothing(self):
        client = self.open()
        page = self.browser
        lease = client.grant(600, lease_id=2**63 - 1).ID
        client.put(b"/a/k", b"one", lease=lease)
        page.go("key?key=/a/k")
        page.click("Edit")
        page.type("textarea", "mine")
        page.click("Review")
        page.sees("- one", "+ mine", "7fffffffffffffff")
        client.put(b"/a/k", b"theirs", lease=lease)
        page.click("Save")
        page.sees("The key has changed since you opened it")
        self.assertEqual(client.value(b"/a/k"), b"theirs")
        page.driver.refresh()
        page.click("Edit")
        page.type("textarea", "mine é")
        page.click("Review")
        page.click("Save")
        page.sees("7 B")
        kv = client.get(b"/a/k").kvs[0]
        self.assertEqual((kv.value.decode(), kv.lease), ("mine é", lease))
        page.click("7fffffffffffffff")
        page.sees("1 key", "Time left")
        page.click("Leases", "nav")
        page.sees("1 lease", "7fffffffffffffff")
        page.click("7fffffffffffffff")
        page.click("/a/k")
        page.click("Delete")
        self.assertIsNotNone(client.value(b"/a/k"))
        page.click("Delete", "dialog")
        page.sees("There is no such key")
        page.click("History")
        page.sees("deleted")
        page.one("tbody tr:nth-child(4) [name=from]").click()
        page.one("tbody tr:nth-child(3) [name=to]").click()
        page.sees("- one", "+ theirs")
        page.click("Put back", "tbody tr:nth-child(4)")
        page.sees("This creates /a/k")
        page.click("Put back", "dialog")
        self.until("the first version", lambda: client.value(b"/a/k") == b"one")
        client.put(b"/a/k", b"last")
        client.compact(client.put(b"/a/other", b"").header.revision)
        page.open(page.url, "history?key=/a/k")
        page.sees("Older versions are compacted", "+ last")

    def test_quotas_are_set_and_removed(self):
        client = self.open()
        page = self.browser
        client.put(b"/t/1", b"v")
        page.click("Quotas", "nav")
        page.type("[name=prefix]", "/t/")
        page.type("[name=bytes]", "plenty" + Keys.ENTER)
        page.sees("Live data must be a number")
        page.type("[name=bytes]", "2GiB")
        page.type("[name=keys]", "2" + Keys.ENTER)
        page.sees("That ends the rollback", "Its history has no limit")
        page.click("Set quota", "dialog")
        page.sees("5 B of 2.15 GB", "1 of 2")
        self.assertNotIn("feature level 2", page.text())
        page.click("Remove")
        page.click("Remove quota", "dialog")
        page.sees("No prefix has a quota")

    def test_each_user_sees_what_the_user_may(self):
        client = self.open()
        page = self.browser
        client.put(b"tenant/mine", b"1")
        client.put(b"other/theirs", b"2")
        logins.turn_on(client, "tenant")
        self.log_in("tenant", "wrong")
        page.sees("authentication failed")
        self.log_in("tenant")
        page.sees("All is well", "Log out")
        page.click("Keys", "nav")
        page.sees("tenant/", "only the keys that your user may read")
        self.assertNotIn("other", page.text())
        for view in ("key?key=other/theirs", "history?key=other/theirs", "load", "quotas"):
            page.open(page.url, view)
            page.sees("Your user may not see this")
        page.go("live?prefix=other/")
        page.sees("permission denied")
        page.go("keys")
        page.click("Log out")
        self.log_in("root")
        page.sees("tenant/", "other/")
        self.assertNotIn(page.driver.execute_script("return sessionStorage.token"),
                         page.driver.current_url)

    def test_it_is_read_only_by_default_and_fits_a_narrow_window(self):
        client = self.open(1, ["--enable-console"])
        page = self.browser
        for value in (b"1", b"2"):
            client.put(b"/a/k", value)
        self.addCleanup(page.resize, 1280, 900)
        page.resize(360, 700)
        for view in VIEWS:
            page.open(page.url, view)
            page.sees("read only")
            page.until("drawn view", lambda: not page.all("[aria-busy]"))
            self.assertEqual(page.all(".failure"), [], view)
            self.assertFalse({"Edit", "Delete", "Put back", "Review"} &
                             {button.text for button in page.all("button")}, view)
            self.assertEqual(page.driver.execute_script(
                "return document.documentElement.scrollWidth"), 360, view)
        page.open(page.url)
        page.one("nav a")
        page.one("body").send_keys(Keys.TAB * 3)
        page.driver.switch_to.active_element.send_keys(Keys.ENTER)
        page.sees("All keys")

    def test_the_tool_goes_on_with_another_member(self):
        client = self.open(flags=[])
        page = self.browser
        others = [m for m in self.members.members if m is not self.leader]
        url, code = self.start_tool(
            "--endpoints", ",".join(m.endpoint for m in [self.leader, *others]))
        page.open(url)
        page.type("[name=password]", "wrong" + Keys.ENTER)
        page.sees("This is not the code")
        page.type("[name=password]", code + Keys.ENTER)
        page.sees("All is well")
        page.go("live?prefix=/a/")
        page.sees("watching")
        client.put(b"/a/before", b"1")
        client.put(b"/b/elsewhere", b"1")
        page.sees("/a/before")
        self.leader.kill()
        self.put_somewhere(others, b"/a/after", b"1")
        page.sees("/a/after")
        self.assertEqual(page.text().count("/a/before"), 1)
        self.assertNotIn("elsewhere", page.text())
        page.go("")
        page.sees(f"{self.leader.name}: The member does not answer")


if __name__ == "__main__":
    own_network.main()  # Chromium fails its requests when another test adds a network interface
