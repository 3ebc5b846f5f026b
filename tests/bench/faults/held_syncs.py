"""Delays or fails the syncs of any program, through seccomp_unotify(2). Unlike ptrace, it does not
slow the other system calls."""

import contextlib
import fcntl
import os
import select
import socket
import struct
import sys
import threading

import seccomp

_RECEIVE, _SEND = 0xC0502100, 0xC0182101
_NOTIFICATION_BYTES = 80
_CONTINUE = 1


class HeldSyncs:
    """For commands after `prefix`, one at a time. `changed` counts the delayed or failed syncs."""

    def __init__(self, folder):
        self.delay_seconds = 0
        self.errno = 0
        self.changed = 0
        path = os.path.join(folder, "syncs")
        self.prefix = [sys.executable, "-B", __file__, path]
        self._server = socket.create_server(path, family=socket.AF_UNIX)
        threading.Thread(target=self._serve, daemon=True).start()

    def _serve(self):
        while True:
            with self._server.accept()[0] as connection:
                listener = socket.recv_fds(connection, 1, 1)[1][0]
            poll = select.poll()
            poll.register(listener, select.POLLIN)
            while not poll.poll()[0][1] & select.POLLHUP:
                with contextlib.suppress(FileNotFoundError):  # a signal has interrupted the sync
                    self._hold(listener, fcntl.ioctl(listener, _RECEIVE,
                                                     bytes(_NOTIFICATION_BYTES)))

    def _hold(self, listener, notification):
        errno = self.errno

        def answer():
            with contextlib.suppress(FileNotFoundError):
                fcntl.ioctl(listener, _SEND, struct.pack("8sqiI", notification, 0, -errno,
                                                         0 if errno else _CONTINUE))

        self.changed += bool(errno or self.delay_seconds)
        if self.delay_seconds:
            threading.Timer(self.delay_seconds, answer).start()
        else:
            answer()


def _launch(path, *command):
    rules = seccomp.SyscallFilter(seccomp.ALLOW)
    for call in "fsync", "fdatasync":
        rules.add_rule(seccomp.NOTIFY, call)
    rules.load()
    with socket.socket(socket.AF_UNIX) as connection:
        connection.connect(path)
        socket.send_fds(connection, [b"."], [rules.get_notify_fd()])
    os.execvp(command[0], command)


if __name__ == "__main__":
    _launch(*sys.argv[1:])
