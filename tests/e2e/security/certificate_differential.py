"""Random certificates to etcd 3.7 and etcdd: do both let in the same clients, and dial the same
peers?

    certificate_differential.py --etcd $(tests/bench/etcd37.sh) --etcdd BINARY [--seed 7]

Each seed has authorities, trusted or not, with random constraints, and certificates below them. A
difference is printed with what OpenSSL was told."""

import argparse
import random
import shutil
import socket
import ssl
import sys
import tempfile
import threading
from pathlib import Path

import certificate_table as table
import member
from certificate_workshop import Workshop, context

_AUTHORITIES = 24
_NAMES = ["DNS:good.test", "DNS:a.good.test", "DNS:*.good.test", "DNS:bad.test", "DNS:*.test",
          "DNS:Good.Test", "DNS:good.test.", "DNS:a_b.test", "DNS:-a.test", "DNS:*", "DNS:a.*.test",
          "DNS:localhost", "IP:127.0.0.1", "IP:10.1.2.3", "IP:192.168.1.1", "IP:::1",
          "email:a@good.test", "email:a@bad.test", "email:b@a.good.test", "URI:http://good.test/x",
          "URI:https://a.good.test:1/", "URI:spiffe://bad.test/a", "URI:urn:a:b", "RID:1.2.3.4",
          "otherName:1.2.3.4;UTF8:a", "DNS:.good.test", "DNS:a..test", "URI:http://10.1.2.3/"]
_CONSTRAINTS = ["DNS:good.test", "DNS:.good.test", "DNS:a.good.test", "DNS:test", "DNS:GOOD.test",
                "DNS:localhost", "IP:127.0.0.0/255.0.0.0", "IP:10.0.0.0/255.0.0.0",
                "IP:192.168.0.0/255.255.0.0", "IP:::/::", "email:good.test", "email:.good.test",
                "email:a@good.test", "URI:good.test", "URI:.good.test", "DNS:bad.test",
                "email:A@good.test", "URI:bad.test"]
# etcd does not start with an authority that has one of these.
_MALFORMED = ["DNS:.", "IP:10.0.0.0/255.0.255.0", "URI:10.0.0.1", "email:.", "email:@a", "DNS:a..b"]
_KEY_USES = ["digitalSignature", "nonRepudiation", "keyEncipherment", "dataEncipherment",
             "keyAgreement", "keyCertSign", "cRLSign", "encipherOnly"]
_USES = ["serverAuth", "clientAuth", "anyExtendedKeyUsage", "codeSigning", "1.2.3.4", "msSGC"]
_ODD = ["certificatePolicies=1.2.3.4", "certificatePolicies=critical,2.5.29.32.0",
        "policyConstraints=requireExplicitPolicy:0", "policyConstraints=critical,"
        "requireExplicitPolicy:1,inhibitPolicyMapping:0", "inhibitAnyPolicy=critical,0",
        "1.2.3.4=ASN1:NULL", "1.2.3.4=critical,ASN1:NULL", "nsComment=a", "nsCertType=server",
        "subjectKeyIdentifier=01:02", "subjectKeyIdentifier=none\nauthorityKeyIdentifier=none",
        "issuerAltName=DNS:a.test", "crlDistributionPoints=URI:http://a.test/c",
        "authorityInfoAccess=OCSP;URI:http://a.test", "tlsfeature=status_request"]
_SUBJECTS = ["/CN=one", "/CN=two", "/CN=One", "/O=a/CN=one", "/", "/CN=good.test", "/CN= one",
             "/emailAddress=a@good.test", "/C=DE/O=a b/CN=bad.test"]
_SERVER_KEYS = ["ec", "ec", "other", "p384", "rsa", "ed25519"]


def _some(random_, values, most=3):
    return ",".join(random_.sample(values, random_.randrange(1, most + 1)))


def _critical(random_):
    return random_.choice(["", "critical,"])


def _extensions(random_, is_authority, is_trusted=False):
    """In OpenSSL's notation."""
    found = []
    constraints = _CONSTRAINTS if is_trusted else _CONSTRAINTS + _MALFORMED
    if is_authority:
        found.append("basicConstraints=" + _critical(random_) + random_.choice(
            ["CA:TRUE"] * 9 + ["CA:TRUE,pathlen:0", "CA:TRUE,pathlen:1", "CA:FALSE"]))
        if random_.random() < 0.1:
            found.append("nameConstraints=" + _critical(random_) + ",".join(
                random_.choice(["permitted;", "excluded;"]) + name
                for name in random_.sample(constraints, random_.randrange(1, 4))))
    else:
        if random_.random() < 0.2:
            found.append("basicConstraints=" + random_.choice(["CA:TRUE", "CA:FALSE"]))
        if random_.random() < 0.8:
            found.append("subjectAltName=" + _critical(random_) + _some(random_, _NAMES))
    if random_.random() < 0.2:
        uses = _some(random_, _KEY_USES) + (",keyCertSign" if is_authority and
                                            random_.random() < 0.9 else "")
        found.append("keyUsage=" + _critical(random_) + uses)
    if random_.random() < (0.1 if is_authority else 0.4):
        uses = _some(random_, _USES) + random_.choice(["", ",clientAuth,serverAuth"])
        found.append("extendedKeyUsage=" + _critical(random_) + uses)
    if random_.random() < 0.1:
        found.append(random_.choice(_ODD))
    return "\n".join(found)


def _authorities(random_):
    made = []
    for number in range(_AUTHORITIES):
        signer = random_.choice(made).name if made and random_.random() < 0.5 else None
        trusted = random_.random() < (0.15 if signer else 0.9)
        made.append(table.Authority(
            f"authority {number}", _extensions(random_, True, trusted), signer, trusted=trusted,
            key=random_.choice(["ec", "ec", "other", "p521", "rsa", "rsa1024", "ed25519"]),
            subject=random_.choice(_SUBJECTS) if random_.random() < 0.2 else None,
            days=-1 if random_.random() < 0.04 else 9, serial=str(random_.randrange(1, 9))))
    return made


def _chain(random_, authorities, signer):
    """What is sent behind a certificate: its signers, or what people send in their place."""
    by_name = {each.name: each for each in authorities}
    names = []
    while signer is not None:
        names.append(signer)
        signer = by_name[signer].signer
    change = random_.random()
    if change < 0.1:
        random_.shuffle(names)
    elif change < 0.2:
        names = names[:-1]
    elif change < 0.3:
        names = names + [random_.choice(authorities).name]
    return names


def _cases(random_, authorities, count, kind):
    cases = []
    for number in range(count):
        signer = random_.choice(authorities).name
        cases.append(table.Case(
            f"{kind} {number}", _extensions(random_, False), signer,
            key=random_.choice(_SERVER_KEYS),
            subject=random_.choice(_SUBJECTS) if random_.random() < 0.3 else None,
            days=-1 if random_.random() < 0.03 else 9,
            shown=_chain(random_, authorities, signer)))
    return cases


def _let_in(port, certificate):
    try:
        with socket.create_connection(("127.0.0.1", port), timeout=10) as plain, \
                context(ssl.PROTOCOL_TLS_CLIENT, certificate).wrap_socket(plain) as secure:
            secure.sendall(b"GET /health HTTP/1.0\r\n\r\n")
            return b"200 OK" in secure.recv(1000)
    except OSError:
        return False


def clients(program, workshop, own, shown):
    """Who of them is let in by a member; nobody where it does not even start."""
    with member.Member("--cert-file", own[0], "--key-file", own[1], "--trusted-ca-file",
                       workshop.bundle(), "--client-cert-auth", program=program) as server:
        server.client_scheme = "https"
        server.launch()
        try:
            server.wait_for_log(server.ready)
        except AssertionError:
            if server.alive():  # a hang is no refusal
                raise
            return ["no start"] * len(shown)
        return [_let_in(server.port, certificate) for certificate in shown]


def peers(program, workshop, own, shown, hosts):
    """Whose certificate a member takes when it dials him by this name."""
    verdicts = [None] * len(shown)

    def serve(number, listener, certificate):
        made = context(ssl.PROTOCOL_TLS_SERVER, certificate)
        while verdicts[number] is None:
            try:
                plain, _ = listener.accept()
                with made.wrap_socket(plain, server_side=True) as secure:
                    verdicts[number] = bool(secure.recv(1))
            except OSError:
                verdicts[number] = False

    listeners = [socket.create_server(("127.0.0.1", 0)) for _ in shown]
    with member.Member("--peer-cert-file", own[0], "--peer-key-file", own[1],
                       "--peer-trusted-ca-file", workshop.bundle(), program=program) as dialing:
        for number, certificate in enumerate(shown):
            threading.Thread(target=serve, args=(number, listeners[number], certificate),
                             daemon=True).start()
        url = f"http://127.0.0.1:{dialing.peer_port}"
        others = [f"p{number}=https://{host}:{listener.getsockname()[1]}"
                  for number, (host, listener) in enumerate(zip(hosts, listeners))]
        dialing.args += ["--initial-advertise-peer-urls", url,
                         "--initial-cluster", ",".join([f"default={url}"] + others)]
        dialing.launch()
        over = member.deadline(30)
        while None in verdicts and not over():
            if dialing.process.poll() is not None:
                verdicts = ["no start"] * len(shown)
            threading.Event().wait(0.02)
    for listener in listeners:
        listener.close()
    return verdicts


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--etcd", required=True)
    parser.add_argument("--etcdd", required=True)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--cases", type=int, default=100, help="of clients; half as many peers")
    options = parser.parse_args()
    random_ = random.Random(options.seed)
    scratch = tempfile.mkdtemp(prefix="etcdd-certificates-")
    programs = [str(Path(options.etcd).resolve()), str(Path(options.etcdd).resolve())]
    try:
        authorities = _authorities(random_)
        workshop = Workshop(scratch, authorities)
        own = workshop.issue(table.Certificate(
            "member", "subjectAltName=DNS:localhost,IP:127.0.0.1", None))
        asked = _cases(random_, authorities, options.cases, "client")
        shown = [workshop.issue(case) for case in asked]
        verdicts = [clients(program, workshop, own, shown) for program in programs]
        dialed = _cases(random_, authorities, options.cases // 2, "peer")
        hosts = [random_.choice(["localhost", "127.0.0.1"]) for _ in dialed]
        shown = [workshop.issue(case) for case in dialed]
        for verdict, program in zip(verdicts, programs):
            verdict += peers(program, workshop, own, shown, hosts)
    finally:
        shutil.rmtree(scratch, ignore_errors=True)
    found = [(case, verdict) for case, verdict in zip(asked + dialed, zip(*verdicts))
             if verdict[0] != verdict[1]]
    by_name = {each.name: each for each in authorities}
    for case, verdict in found:
        print(f"--- {case}: {verdict[0]} and {verdict[1]}")
        for name in {case.signer, *case.shown}:
            print(f"    {by_name[name]}")
    print(f"seed {options.seed}: {len(verdicts[0])} certificates, {verdicts[0].count(True)} taken "
          f"by etcd, {len(found)} differences")
    return 1 if found or True not in verdicts[0] else 0


if __name__ == "__main__":
    sys.exit(main())
