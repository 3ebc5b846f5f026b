#!/usr/bin/env python3
"""The commands of docs/tls-cluster.md lead from nothing to a cluster that keeps strangers out."""

from manual import reader


class TlsClusterPageTest(reader.PageTest):
    page = "docs/tls-cluster.md"

    def test_the_page(self):
        desk, machines = self.machine("desk"), self.three()
        desk.write("etcdd_1.deb", "")
        self.follow(self.below("1. Make the certificates"), desk)
        self.follow(self.below("2. Start the members"), *machines)
        self.follow(self.below("3. Use it"), desk)

        ask = "curl -sf --cacert ca.crt https://m1:{}/version"
        as_admin = " --cert admin.crt --key admin.key"
        desk.do(ask.format(2379) + as_admin)
        peer = ask.format(2380) + " --insecure"
        for refused in ask.format(2379), peer, peer + as_admin:
            self.assertNotEqual(desk.run(refused)[0], 0, refused)
        machines[0].do("curl -sf 127.0.0.1:2381/readyz")

        replace = self.below("Replace a member")
        self.follow(replace[:3], machines[2])
        self.follow(replace[3:], desk)
        self.assert_value(desk, "greeting", "hello", "https://m3:2379")


if __name__ == "__main__":
    reader.main(TlsClusterPageTest)
