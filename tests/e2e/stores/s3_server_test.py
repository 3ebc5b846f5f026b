"""The store against versitygw, which others wrote."""

import unittest

import s3_servers
import store_case


class VersityTest(store_case.OnEveryServer, store_case.StoreTest):
    def new_server(self):
        return s3_servers.Versity()

    def test_a_listing_has_all_pages(self):
        names = [f"log/{number:04}+" for number in range(1050)]
        store = self.store()
        for name in names:
            self.assert_ok(store.write(name, b""))
        self.assertEqual(store.call("list", "log/", names[9])[1:], [f"{n} 0" for n in names[10:]])

    def test_the_store_goes_on_after_the_server_was_down(self):
        store = self.store()
        self.assert_ok(store.write("a", b"1"))
        self.server.kill()
        self.assert_error(store.call("list", "", ""), "UNAVAILABLE", self.server.endpoint)
        self.server.start()
        self.assert_reads(store, "a", b"1")


if __name__ == "__main__":
    unittest.main()
