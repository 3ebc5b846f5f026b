"""Clients that `etcddutl top` tells apart by their user agents."""

import json
import urllib.request

import api
import member


class Agent(api.Client):
    """A client whose user agent begins with its name."""

    def __init__(self, endpoint, name):
        self.name = name
        super().__init__(endpoint)

    def _open_channel(self, options):
        return super()._open_channel([*options, ("grpc.primary_user_agent", self.name)])


def post(of, path, body, headers=None):
    request = urllib.request.Request(f"http://{of.endpoint}{path}", json.dumps(body).encode(),
                                     headers or {})
    with urllib.request.urlopen(request, timeout=member.PATIENCE_SECONDS) as response:
        return json.load(response)
