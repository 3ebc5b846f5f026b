"""followers.py patroni|python-etcd3: follows Patroni's leader key with that client's own code.

Each line of the input is the client's settings as JSON: the first starts it, and later ones reload
Patroni. It prints the key's values, and `error: ...` when the client reports one.
"""

import json
import logging
import sys
import threading
import time

KEY = "/service/test/leader"


def say(text):
    print(text, flush=True)


def patroni_settings(line):
    return {"scope": "test", "name": "replica", "namespace": "/service/", "ttl": 30, "loop_wait": 1,
            "retry_timeout": 5, "etcd3": {"protocol": "https", **json.loads(line)}}


def follow_as_patroni():
    """What the main loop of a replica asks of the store. It knows the leader from one watch."""
    from patroni.dcs import get_dcs
    logging.basicConfig(level=logging.WARNING)
    store = get_dcs(patroni_settings(input()))

    def reload():
        for line in sys.stdin:
            store.reload_config(patroni_settings(line))
    threading.Thread(target=reload, daemon=True).start()
    while True:
        try:
            say(store.get_cluster().leader.name)
            store.touch_member({"role": "replica", "state": "running"})
        except Exception as error:  # pylint: disable=broad-except
            say(f"error: {error!r}")
        time.sleep(0.2)


def follow_as_python_etcd3():
    import etcd3
    settings = json.loads(input())
    host, port = settings["host"].split(":")
    client = etcd3.client(host, port, settings["cacert"], settings["key"], settings["cert"],
                          user=settings.get("username"), password=settings.get("password"))

    def on_response(response):
        if isinstance(response, Exception):
            say(f"error: {response.details()}")
        else:
            say(response.events[-1].value.decode())
    client.add_watch_callback(KEY, on_response, start_revision=1)
    sys.stdin.read()


if __name__ == "__main__":
    {"patroni": follow_as_patroni, "python-etcd3": follow_as_python_etcd3}[sys.argv[1]]()
