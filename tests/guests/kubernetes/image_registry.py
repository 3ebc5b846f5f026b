"""A registry from which containerd can pull. It answers for every registry's name."""

import hashlib
import http.server
import json
import pathlib
import shutil
import tarfile
import tempfile
import threading
import uuid

import image

_TYPE = "application/vnd.docker."


class _Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        path = self.path.partition("?")[0]
        found = self.server.files.get(path) or self.server.files.get(path.rpartition("/")[2])
        if not found:
            self.send_error(404)
            return
        descriptor, content = found
        self.send_response(200)
        self.send_header("Content-Type", descriptor["mediaType"])
        self.send_header("Content-Length", descriptor["size"])
        self.send_header("Docker-Content-Digest", descriptor["digest"])
        self.end_headers()
        if self.command == "GET":
            self.wfile.write(content)

    do_HEAD = do_GET

    def log_message(self, *_):
        pass


class Registry(http.server.ThreadingHTTPServer):
    def __init__(self, ip):
        super().__init__((ip, 0), _Handler)
        self.url = f"http://{ip}:{self.server_port}"
        self.files = {}  # a digest, or the path of a tag -> (descriptor, content)
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def _add(self, kind, content):
        digest = "sha256:" + hashlib.sha256(content).hexdigest()
        descriptor = {"mediaType": _TYPE + kind, "digest": digest, "size": len(content)}
        self.files[digest] = descriptor, content
        return descriptor

    def push(self, tag, *names):
        """Publishes an image of Docker under these names."""
        with tempfile.TemporaryDirectory() as folder:
            image.run("docker", "save", "--output", f"{folder}/tar", tag)
            with tarfile.open(f"{folder}/tar") as tar:
                parts, = json.load(tar.extractfile("manifest.json"))
                config, *layers = (tar.extractfile(path).read()
                                   for path in (parts["Config"], *parts["Layers"]))
        kind = "distribution.manifest.v2+json"
        manifest = self._add(kind, json.dumps({
            "schemaVersion": 2, "mediaType": _TYPE + kind,
            "config": self._add("container.image.v1+json", config),
            "layers": [self._add("image.rootfs.diff.tar", layer) for layer in layers]}).encode())
        for name in names:
            path = name.partition("/")[2].replace(":", "/manifests/")
            self.files[f"/v2/{path}"] = self.files[manifest["digest"]]

    def build(self, name, dockerfile, *files):
        tag = "etcdd-test-" + uuid.uuid4().hex[:8]
        with tempfile.TemporaryDirectory() as context:
            pathlib.Path(context, "Dockerfile").write_text(dockerfile)
            for file in files:
                shutil.copy(file, context)
            image.run("docker", "build", "--tag", tag, context)
        try:
            self.push(tag, name)
        finally:
            image.remove(tag)
