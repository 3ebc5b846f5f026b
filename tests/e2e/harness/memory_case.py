"""Loads for a member with little memory: transactions with long keys, and parallel clients."""

import concurrent.futures

import api
from case import ClusterTest
from process_memory import anonymous_bytes

CLIENTS = 16
LEASE = 7
TXN_KEYS = 128


def key(number, length):
    return (b"k%08d" % number).ljust(length, b".")


def puts(first, length, **fields):
    return [api.RequestOp(request_put={"key": key(number, length), **fields})
            for number in range(first, first + TXN_KEYS)]


class MemoryCase(ClusterTest):
    running = None  # the member

    def in_parallel(self, call, numbers):
        """The results of call(client, number), and the most memory the member had meanwhile."""
        clients = [self.client(self.running, timeout_seconds=60) for _ in range(CLIENTS)]
        most = 0
        results = []
        with concurrent.futures.ThreadPoolExecutor(CLIENTS) as pool:
            for number, result in zip(numbers, pool.map(
                    lambda number: call(clients[number % CLIENTS], number), numbers)):
                results.append(result)
                if number % 50 == 0:
                    most = max(most, anonymous_bytes(self.running.process.pid))
        return results, most
