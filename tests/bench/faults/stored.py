"""The keys that the cluster has at one revision, against which the journal is checked."""

import collections


class Stored:
    def __init__(self, scene):
        reply = scene.ask("Range", key=b"\0", range_end=b"\0", keys_only=True)
        self.revision = reply.header.revision
        self._pairs = [(pair.key.decode(), pair) for pair in reply.kvs]
        self._effects = collections.Counter()
        for key, pair in self._pairs:
            self._effects[key[:key.rfind("-") + 1]] += pair.version

    def effects(self, write):
        """How often the call with this record was applied."""
        return self._effects[write["key"]]

    def events(self, watch):
        """The revisions that the watch with this record must get. A write that was applied twice
        has two."""
        return sorted({revision for key, pair in self._pairs if key.startswith(watch["prefix"])
                       for revision in (pair.create_revision, pair.mod_revision)
                       if revision > watch["after"]})
