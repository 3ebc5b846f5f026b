"""Makes the certificates that certificate_table.py describes, and shows them in handshakes."""

import os
import ssl
import subprocess

import certificate_table as table

_OPENSSL = ssl.OPENSSL_VERSION_INFO


class Workshop:
    """Makes keys, authorities and certificates; a folder lasts as long as `scratch`."""

    def __init__(self, scratch, authorities):
        self.folder = scratch
        self.authorities = {}
        for name, algorithm in table.KEYS.items():
            key = self.path(name, "key")
            self.run("genpkey", "-out", key, "-algorithm", *algorithm.split())
            self.run("pkey", "-in", key, "-pubout", "-out", self.path(name, "pub"))
        for authority in authorities:
            self.issue(authority)
            self.authorities[authority.name] = authority

    def path(self, name, kind):
        return os.path.join(self.folder, f"{name.replace(' ', '-')}.{kind}")

    @staticmethod
    def run(*arguments):
        done = subprocess.run(["openssl", *arguments], capture_output=True, text=True, check=False)
        assert done.returncode == 0, (arguments, done.stderr)

    def issue(self, wanted):
        """Writes the certificate, those to show behind it included; returns certificate and key."""
        is_authority = isinstance(wanted, table.Authority)
        path = self.path(wanted.name, "ca" if is_authority else "crt")
        key = self.path(wanted.key, "key")
        extensions = self.path(wanted.name, "ext")
        with open(extensions, "w", encoding="utf-8") as out:
            out.write(wanted.extensions + "\n")
        signer = self.authorities.get(wanted.signer)
        signed_by = ["-key", key] if signer is None else [
            "-CA", self.path(signer.name, "ca"), "-CAkey", self.path(signer.key, "key"),
            "-force_pubkey", self.path(wanted.key, "pub")]
        if is_authority and not (signer or wanted.extensions) and _OPENSSL >= (3, 2):
            # Version 1, which its command x509 does not make.
            self.run("req", "-new", "-x509v1", "-config", os.devnull, *signed_by, "-out", path,
                     "-subj", f"/CN={wanted.name}")
            return path, key
        valid = ["-days", str(wanted.days)]
        if wanted.days < 0 and _OPENSSL >= (3, 4):  # it refuses negative days
            valid = ["-not_before", "20200101000000Z", "-not_after", "20210101000000Z"]
        self.run("x509", "-new", *signed_by, "-out", path, *valid,
                 "-subj", wanted.subject or f"/CN={wanted.name}", "-set_serial", wanted.serial,
                 "-extfile", extensions, *wanted.options.split())
        if not is_authority:
            self.join(path, [path] + [self.path(name, "ca") for name in wanted.shown])
        return path, key

    def bundle(self):
        """The file of all trusted authorities."""
        path = os.path.join(self.folder, "bundle.pem")
        self.join(path, [self.path(a.name, "ca") for a in self.authorities.values() if a.trusted])
        return path

    @staticmethod
    def join(path, parts):
        texts = []
        for part in parts:
            with open(part, encoding="ascii") as source:
                texts.append(source.read())
        with open(path, "w", encoding="ascii") as out:
            out.write("".join(texts))


def context(role, certificate):
    """Python's side of a handshake: shows a certificate, minds none."""
    made = ssl.SSLContext(role)
    made.check_hostname = False
    made.verify_mode = ssl.CERT_NONE
    made.set_ciphers("ALL:@SECLEVEL=0")
    made.load_cert_chain(*certificate)
    return made
