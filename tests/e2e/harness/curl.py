"""curl as the client of a stream, which never ends by itself."""

import subprocess

import member


def first_lines(count, *arguments):
    """The first lines that curl prints; fewer if the stream ends or stalls."""
    command = ["curl", "-sS", "--no-buffer", "--max-time", str(member.PATIENCE_SECONDS), *arguments]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as curl:
        lines = [line for _, line in zip(range(count), curl.stdout)]
        curl.kill()
    return lines
