"""A certificate authority for tests, made with the openssl command."""

import os
import subprocess
import tempfile


def _openssl(*arguments, hours_ago=0):
    past = ["faketime", "-f", f"{-hours_ago:+}h"] if hours_ago else []
    subprocess.run([*past, "openssl", *arguments], check=True, capture_output=True)


class Authority:
    """Issues certificates into a folder that lasts as long as `scratch` does."""

    def __init__(self, scratch, name="authority", hours_ago=0):
        self.folder = tempfile.mkdtemp(prefix=name, dir=scratch)
        self.ca = os.path.join(self.folder, "ca.crt")
        self._key = os.path.join(self.folder, "ca.key")
        # Python 3.13 trusts no authority without a key usage.
        _openssl("req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
                 "-addext", "keyUsage=critical,keyCertSign,cRLSign",
                 "-days", "2", "-subj", f"/CN={name}", "-keyout", self._key, "-out", self.ca,
                 hours_ago=hours_ago)

    def issue(self, name, names="DNS:localhost,IP:127.0.0.1", hours_ago=0, subject=None):
        """A certificate for both ends of a connection; returns the paths (certificate, key)."""
        path = os.path.join(self.folder, name)
        _openssl("req", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj",
                 subject or f"/CN={name}", "-keyout", path + ".key", "-out", path + ".csr")
        with open(path + ".ext", "w", encoding="utf-8") as extensions:
            extensions.write(f"subjectAltName={names}\nextendedKeyUsage=serverAuth,clientAuth\n")
        _openssl("x509", "-req", "-in", path + ".csr", "-CA", self.ca, "-CAkey", self._key,
                 "-CAcreateserial", "-days", "2", "-extfile", path + ".ext", "-out", path + ".crt",
                 hours_ago=hours_ago)
        return path + ".crt", path + ".key"

    def revoke(self, path, *certificates):
        """Writes the list of these revoked certificates; the file is replaced at once."""
        with open(os.path.join(self.folder, "index"), "w", encoding="ascii") as index:
            for certificate in certificates:
                shown = subprocess.run(["openssl", "x509", "-noout", "-serial", "-in", certificate],
                                       check=True, capture_output=True, text=True).stdout
                serial = shown.strip().removeprefix("serial=")
                index.write(f"R\t400101000000Z\t250101000000Z\t{serial}\tunknown\t/CN=any\n")
        config = os.path.join(self.folder, "ca.cnf")
        with open(config, "w", encoding="ascii") as out:
            out.write(f"[ca]\ndefault_ca=a\n[a]\ndatabase={self.folder}/index\ndefault_md=sha256\n")
        _openssl("ca", "-config", config, "-gencrl", "-keyfile", self._key, "-cert", self.ca,
                 "-crldays", "2", "-out", path + ".new")
        os.replace(path + ".new", path)
