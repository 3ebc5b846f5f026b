"""The pages and the JSON gateway of a member, over HTTP/1.1."""

import base64
import http.client
import json

import member


def fetch(port, path, method="GET"):
    """(status, headers, body) of one request on a connection of its own."""
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=member.PATIENCE_SECONDS)
    try:
        connection.request(method, path)
        response = connection.getresponse()
        return response.status, response.headers, response.read().decode()
    finally:
        connection.close()


def metric(page, name):
    """The value of a metric without labels."""
    found = [line for line in page.splitlines() if line.startswith(name + " ")]
    return float(found[0].split()[1])


def post(m, path, body="", headers=None, method="POST"):
    """(status, headers, body) of one request."""
    connection = http.client.HTTPConnection("127.0.0.1", m.port, timeout=member.PATIENCE_SECONDS)
    try:
        text = body if isinstance(body, str) else json.dumps(body)
        connection.request(method, path, text, headers or {})
        response = connection.getresponse()
        return response.status, response.headers, response.read().decode()
    finally:
        connection.close()


def b64(text):
    return base64.b64encode(text).decode()
