"""Certificates of all kinds, each with what etcd 3.7 says to it; certificate_rules_test.py asks."""

from dataclasses import dataclass, field

# Keys by name: the arguments of `openssl genpkey`.
KEYS = {
    "ec": "EC -pkeyopt ec_paramgen_curve:P-256",
    "other": "EC -pkeyopt ec_paramgen_curve:P-256",
    "p224": "EC -pkeyopt ec_paramgen_curve:P-224",
    "p384": "EC -pkeyopt ec_paramgen_curve:P-384",
    "p521": "EC -pkeyopt ec_paramgen_curve:P-521",
    "secp256k1": "EC -pkeyopt ec_paramgen_curve:secp256k1",
    "ed25519": "ED25519",
    "ed448": "ED448",
    "rsa": "RSA -pkeyopt rsa_keygen_bits:2048",
    "rsa1024": "RSA -pkeyopt rsa_keygen_bits:1024",
    "rsa768": "RSA -pkeyopt rsa_keygen_bits:768",
    "rsapss": "RSA-PSS -pkeyopt rsa_keygen_bits:2048",
}


@dataclass
class Certificate:
    """`extensions` in OpenSSL's notation. `signer`: an authority's name; None: itself."""
    name: str
    extensions: str = ""
    signer: str | None = "root"
    key: str = "ec"
    subject: str | None = None  # None: /CN=name
    days: int = 9               # -1: expired
    serial: str = "4660"
    options: str = ""           # more for `openssl x509`, which signs
    shown: list[str] = field(default_factory=list)  # authorities to send behind it


@dataclass
class Authority(Certificate):
    trusted: bool = False  # part of --trusted-ca-file
    extensions: str = "basicConstraints=critical,CA:TRUE"


@dataclass
class Case(Certificate):
    welcome: bool | None = None  # etcd's verdict
    names: str = ""  # the host name by which it is to be let in, or reached


def let_in(name, *options, **more):
    return Case(name, *options, welcome=True, **more)


def refused(name, *options, **more):
    return Case(name, *options, welcome=False, **more)


CA = "basicConstraints=critical,CA:TRUE"
NO_ID = "\nsubjectKeyIdentifier=none\nauthorityKeyIdentifier=none"


def root(name, extensions=CA, **options):
    """An authority of the bundle."""
    return Authority(name, extensions, None, trusted=True, **options)


def below(name, extensions=CA, signer="root", **options):
    """An authority that another one has signed."""
    return Authority(name, extensions, signer, **options)


AUTHORITIES = [
    root("root"),
    below("middle"),
    below("lower", signer="middle"),
    Authority("stranger", signer=None),
    below("of stranger", signer="stranger"),
    # Renewed with the same key: the bundle has the new one alone.
    Authority("renewed-old", subject="/CN=renewed", signer=None, serial="1"),
    root("renewed", serial="2"),
    # Two authorities of one name, without identifiers of their keys.
    root("twin-1", CA + NO_ID, subject="/CN=twin"),
    root("twin-2", CA + NO_ID, subject="/CN=twin", key="other", serial="2"),
    # One name and key, one of them out of date.
    root("dated-1", CA, subject="/CN=dated", days=-1),
    root("dated-2", CA, subject="/CN=dated", serial="2"),
    root("expired root", days=-1),
    below("expired", days=-1),
    # One intermediate, signed by two authorities, of which one is unknown.
    below("cross-1", signer="stranger", subject="/CN=cross"),
    below("cross-2", signer="root", subject="/CN=cross", serial="2"),
    below("trusted middle", trusted=True, signer="stranger"),
    root("no basic constraints", "keyUsage=keyCertSign"),
    root("no authority", "basicConstraints=CA:FALSE"),
    root("cannot sign", CA + "\nkeyUsage=digitalSignature"),
    root("only cRLSign", CA + "\nkeyUsage=critical,cRLSign"),
    root("signs certificates", CA + "\nkeyUsage=critical,keyCertSign"),
    root("version 1", ""),
    below("middle without constraints", ""),
    below("middle for leaves", "basicConstraints=CA:FALSE"),
    below("middle cannot sign", CA + "\nkeyUsage=digitalSignature"),
    root("length 0", CA + ",pathlen:0"),
    below("below length 0", signer="length 0"),
    root("length 1", CA + ",pathlen:1"),
    below("below length 1", signer="length 1"),
    root("rollover", CA + ",pathlen:0"),
    below("rollover-2", signer="rollover", subject="/CN=rollover", key="other"),
    root("root for servers", CA + "\nextendedKeyUsage=serverAuth"),
    below("middle for servers", CA + "\nextendedKeyUsage=serverAuth"),
    below("middle for clients", CA + "\nextendedKeyUsage=clientAuth"),
    below("middle for any", CA + "\nextendedKeyUsage=anyExtendedKeyUsage"),
    root("rsa root", key="rsa"),
    root("rsa1024 root", key="rsa1024"),
    root("rsa768 root", key="rsa768"),
    root("ed25519 root", key="ed25519"),
    root("p521 root", key="p521"),
    below("sha1 middle", signer="rsa root", options="-sha1"),
    root("sha1 root", key="rsa", options="-sha1"),
    root("critical", CA + "\n1.2.3.4=critical,ASN1:NULL"),
    root("Case"),
    Authority("case", signer=None),
    root("only good.test", CA + "\nnameConstraints=critical,permitted;DNS:good.test"),
    root("only below good.test", CA + "\nnameConstraints=critical,permitted;DNS:.good.test"),
    root("not bad.test", CA + "\nnameConstraints=critical,excluded;DNS:bad.test"),
    root("not a.bad.test", CA + "\nnameConstraints=critical,excluded;DNS:a.bad.test"),
    root("only net 10", CA + "\nnameConstraints=critical,permitted;IP:10.0.0.0/255.0.0.0"),
    root("not net 10", CA + "\nnameConstraints=excluded;IP:10.0.0.0/255.0.0.0"),
    below("excludes a dot", CA + "\nnameConstraints=excluded;DNS:."),
    below("mask with a hole", CA + "\nnameConstraints=excluded;IP:10.0.0.0/255.0.255.0"),
    below("excludes the URI of an address", CA + "\nnameConstraints=excluded;URI:10.0.0.1"),
    root("only mail", CA + "\nnameConstraints=critical,permitted;email:good.test"),
    root("only uri", CA + "\nnameConstraints=critical,permitted;URI:good.test"),
    root("only org", CA + "\nnameConstraints=critical,permitted;dirName:org\n[org]\nO=good"),
    root("perhaps org", CA + "\nnameConstraints=permitted;dirName:org\n[org]\nO=good"),
    below("explicit policy", CA + "\npolicyConstraints=requireExplicitPolicy:0\n"
          "certificatePolicies=1.2.3.4"),
]

SERVER_AND_CLIENT = "extendedKeyUsage=serverAuth,clientAuth"


def below_of(*signers):
    """The options of a certificate whose signers are sent as well, the nearest first."""
    return {"signer": signers[0], "shown": list(signers)}


# Shown by clients to --client-cert-auth.
CLIENTS = [
    # What it may be used for.
    let_in("plain"),
    let_in("for clients", "extendedKeyUsage=clientAuth"),
    let_in("for clients, critical", "extendedKeyUsage=critical,clientAuth"),
    refused("for servers", "extendedKeyUsage=serverAuth"),
    let_in("for both", SERVER_AND_CLIENT),
    let_in("for any use", "extendedKeyUsage=anyExtendedKeyUsage"),
    let_in("for servers and any use", "extendedKeyUsage=serverAuth,anyExtendedKeyUsage"),
    refused("for code", "extendedKeyUsage=codeSigning"),
    refused("for a use of its own", "extendedKeyUsage=1.2.3.4"),
    let_in("for clients and a use of its own", "extendedKeyUsage=1.2.3.4,clientAuth"),
    let_in("key for encipherment", "keyUsage=keyEncipherment,dataEncipherment"),
    let_in("key for encipherment, RSA", "keyUsage=critical,keyEncipherment", key="rsa"),
    let_in("key for agreement", "keyUsage=critical,keyAgreement"),
    let_in("key for nonRepudiation", "keyUsage=critical,nonRepudiation"),
    let_in("key for certificates", "keyUsage=critical,keyCertSign"),
    let_in("nsCertType of servers", "nsCertType=server"),
    let_in("nsCertType of clients", "nsCertType=client"),
    refused("nsCertType, critical", "nsCertType=critical,client"),
    let_in("an authority itself", CA + "\nkeyUsage=keyCertSign,cRLSign"),
    let_in("constraints of a leaf", "basicConstraints=critical,CA:FALSE"),
    # Extensions as such.
    let_in("unknown extension", "1.2.3.4=ASN1:NULL"),
    refused("unknown extension, critical", "1.2.3.4=critical,ASN1:NULL"),
    let_in("policies, critical", "certificatePolicies=critical,1.2.3.4"),
    refused("TLS feature, critical", "tlsfeature=critical,status_request"),
    refused("no OCSP, critical", "noCheck=critical,ignored"),
    refused("address of the authority, critical",
            "authorityInfoAccess=critical,OCSP;URI:http://ocsp.test"),
    refused("key identifier, critical", "subjectKeyIdentifier=critical,hash"),
    refused("identifier of the signer's key, critical", "authorityKeyIdentifier=critical,keyid"),
    # Names.
    refused("other name alone, critical", "subjectAltName=critical,otherName:1.2.3.4;UTF8:a"),
    let_in("registered id alone", "subjectAltName=RID:1.2.3.4"),
    let_in("name with a dot behind it", "subjectAltName=DNS:a.test."),
    refused("name in UTF-8", "subjectAltName=DNS:grün.test"),
    refused("address of five bytes", "subjectAltName=DER:300787050102030405"),
    let_in("SPIFFE", "subjectAltName=URI:spiffe://cluster.test/ns/a"),
    let_in("URI without a host", "subjectAltName=URI:urn:uuid:1"),
    refused("URI with a port that is none", "subjectAltName=URI:http://a.test:b/"),
    refused("URI with a space in its host",
            "subjectAltName=DER:300f860d687474703a2f2f6120622f7465"),
    let_in("no subject", subject="/"),
    let_in("subject with an at sign", subject="/CN=a@b.test"),
    # Serial numbers.
    let_in("serial 0", serial="0"),
    refused("negative serial", serial="-5"),
    let_in("serial of 25 bytes", serial="0x" + "7f" * 25),
    # Time.
    refused("expired", days=-1),
    # Keys and signatures.
    let_in("RSA of 2048 bits", key="rsa"),
    let_in("RSA of 1024 bits", key="rsa1024"),
    refused("RSA of 768 bits", key="rsa768"),
    refused("RSA-PSS", key="rsapss"),
    refused("P-224", key="p224"),
    let_in("P-384", key="p384"),
    let_in("P-521", key="p521"),
    refused("secp256k1", key="secp256k1"),
    let_in("Ed25519", key="ed25519"),
    refused("Ed448", key="ed448"),
    refused("signed with SHA-1", options="-sha1"),
    refused("signed with SHA-224", options="-sha224"),
    let_in("signed with SHA-512", options="-sha512"),
    let_in("signed by RSA", signer="rsa root"),
    refused("signed by RSA with SHA-1", signer="rsa root", options="-sha1"),
    refused("signed by RSA with MD5", signer="rsa root", options="-md5"),
    refused("signed by RSA with SHA3", signer="rsa root", options="-sha3-256"),
    let_in("signed by RSA-PSS", signer="rsa root",
           options="-sigopt rsa_padding_mode:pss -sigopt rsa_pss_saltlen:digest"),
    refused("signed by RSA-PSS with a longer salt", signer="rsa root",
            options="-sigopt rsa_padding_mode:pss -sigopt rsa_pss_saltlen:48"),
    let_in("signed by RSA of 1024 bits", signer="rsa1024 root"),
    refused("signed by RSA of 768 bits", signer="rsa768 root"),
    let_in("signed by Ed25519", signer="ed25519 root"),
    let_in("signed by P-521", signer="p521 root", options="-sha512"),
    refused("SHA-1 between", **below_of("sha1 middle")),
    let_in("SHA-1 at the root", signer="sha1 root"),
    # Who signed it.
    refused("by itself", signer=None),
    refused("by a stranger", signer="stranger"),
    refused("by a stranger who is shown", **below_of("stranger")),
    let_in("by one below", **below_of("middle")),
    refused("by one below who is not shown", signer="middle"),
    let_in("by two below", **below_of("lower", "middle")),
    let_in("by two below, in disorder", signer="lower", shown=["stranger", "middle", "lower"]),
    refused("by two below, one not shown", **below_of("lower")),
    let_in("by one below, and the root shown", **below_of("middle", "root")),
    let_in("by a trusted one below a stranger", signer="trusted middle"),
    refused("by an authority below a stranger", **below_of("of stranger", "stranger")),
    let_in("by a renewed authority, its old serial named", signer="renewed-old",
           extensions="authorityKeyIdentifier=keyid,issuer:always"),
    let_in("by the first of two of one name", signer="twin-1"),
    let_in("by the second of two of one name", signer="twin-2"),
    let_in("by a key with one certificate out of date", signer="dated-1"),
    refused("by an expired root", signer="expired root"),
    refused("by an expired one below", **below_of("expired")),
    let_in("by one with two signers", signer="cross-1", shown=["cross-1", "cross-2"]),
    refused("by one with two signers, the unknown alone", signer="cross-1", shown=["cross-1"]),
    refused("by a root without basic constraints", signer="no basic constraints"),
    refused("by a root that is none", signer="no authority"),
    refused("by a root that cannot sign", signer="cannot sign"),
    refused("by a root for revocations", signer="only cRLSign"),
    let_in("by a root for certificates", signer="signs certificates"),
    let_in("by a root without extensions", signer="version 1"),
    refused("by one below without constraints", **below_of("middle without constraints")),
    refused("by one below that is a leaf", **below_of("middle for leaves")),
    refused("by one below that cannot sign", **below_of("middle cannot sign")),
    refused("with the name and key of its signer", subject="/CN=length 0", signer="length 0"),
    let_in("length 0 with none between", signer="length 0"),
    refused("length 0 with one between", **below_of("below length 0")),
    let_in("length 1 with one between", **below_of("below length 1")),
    refused("length 0 with the root's next key between", **below_of("rollover-2")),
    refused("by a root for servers", signer="root for servers"),
    refused("by one below for servers", **below_of("middle for servers")),
    refused("for clients by one below for servers", "extendedKeyUsage=clientAuth",
            **below_of("middle for servers")),
    let_in("by one below for clients", **below_of("middle for clients")),
    let_in("by one below for any use", **below_of("middle for any")),
    refused("by a root with a critical extension", signer="critical"),
    refused("by a name in other letters", signer="case"),
    # What its authority may name.
    let_in("permitted name", "subjectAltName=DNS:a.good.test", "only good.test"),
    let_in("permitted name itself", "subjectAltName=DNS:GOOD.test", "only good.test"),
    refused("name that is not permitted", "subjectAltName=DNS:agood.test", "only good.test"),
    refused("one of two names is permitted", "subjectAltName=DNS:good.test,DNS:a.test",
            "only good.test"),
    refused("signer that excludes a dot", **below_of("excludes a dot")),
    refused("unreadable certificate beside the signer", shown=["excludes a dot"]),
    refused("signer with a mask that has a hole", **below_of("mask with a hole")),
    refused("signer that excludes the URI of an address",
            **below_of("excludes the URI of an address")),
    let_in("no name where names are permitted", signer="only good.test"),
    let_in("common name where names are permitted", signer="only good.test", subject="/CN=a.test"),
    let_in("address where names are permitted", "subjectAltName=IP:10.0.0.1", "only good.test"),
    let_in("below a permitted name", "subjectAltName=DNS:a.good.test", "only below good.test"),
    refused("not below a permitted name", "subjectAltName=DNS:good.test", "only below good.test"),
    refused("excluded name", "subjectAltName=DNS:a.bad.test", "not bad.test"),
    let_in("name that is not excluded", "subjectAltName=DNS:good.test", "not bad.test"),
    refused("all names around an excluded one", "subjectAltName=DNS:*.bad.test", "not a.bad.test"),
    refused("dot behind a name under constraints", "subjectAltName=DNS:a.good.test.",
            "not bad.test"),
    let_in("permitted address", "subjectAltName=IP:10.1.2.3", "only net 10"),
    refused("address that is not permitted", "subjectAltName=IP:11.1.2.3", "only net 10"),
    refused("IPv6 where IPv4 is permitted", "subjectAltName=IP:::1", "only net 10"),
    refused("excluded address", "subjectAltName=IP:10.1.2.3", "not net 10"),
    let_in("permitted mail", "subjectAltName=email:a@good.test", "only mail"),
    refused("mail that is not permitted", "subjectAltName=email:a@bad.test", "only mail"),
    let_in("mail in the subject", signer="only mail", subject="/CN=a/emailAddress=a@bad.test"),
    let_in("permitted URI", "subjectAltName=URI:http://good.test/", "only uri"),
    let_in("URI below a permitted one", "subjectAltName=URI:http://a.good.test/", "only uri"),
    refused("URI that is not permitted", "subjectAltName=URI:http://bad.test/", "only uri"),
    refused("organisation under constraints", signer="only org", subject="/O=good/CN=a"),
    let_in("organisation under constraints that are not critical", signer="perhaps org",
           subject="/O=bad/CN=a"),
    let_in("policy where one must be", "certificatePolicies=1.2.3.4",
           **below_of("explicit policy")),
    refused("no policy where one must be", **below_of("explicit policy")),
]

# Shown by clients to --client-cert-allowed-hostname with all of `names`.
NAMED = [
    let_in("exact", "subjectAltName=DNS:a.n1.test", names="a.n1.test"),
    let_in("in other letters", "subjectAltName=DNS:A.n2.TEST", names="a.N2.test"),
    refused("another name", "subjectAltName=DNS:b.n3.test", names="a.n3.test"),
    let_in("wildcard", "subjectAltName=DNS:*.n4.test", names="a.n4.test"),
    let_in("wildcard of two labels", "subjectAltName=DNS:*.n5", names="a.n5"),
    refused("wildcard for two labels", "subjectAltName=DNS:*.n6.test", names="a.b.n6.test"),
    refused("wildcard for none", "subjectAltName=DNS:*.n7.test", names="n7.test"),
    refused("wildcard alone", "subjectAltName=DNS:*", names="n8"),
    refused("part of a label as wildcard", "subjectAltName=DNS:a*.n9.test", names="ab.n9.test"),
    refused("wildcard further on", "subjectAltName=DNS:a.*.n10.test", names="a.b.n10.test"),
    let_in("dot behind the allowed name", "subjectAltName=DNS:a.n11.test", names="a.n11.test."),
    refused("dot behind the certificate's name", "subjectAltName=DNS:a.n12.test.",
            names="a.n12.test"),
    let_in("dot behind both", "subjectAltName=DNS:a.n13.test.", names="a.n13.test."),
    refused("dot before the allowed name", "subjectAltName=DNS:a.n14.test", names=".n14.test"),
    let_in("dot before both", "subjectAltName=DNS:.n15.test", names=".n15.test"),
    refused("dot before the certificate's name", "subjectAltName=DNS:.n16.test",
            names="a.n16.test"),
    refused("allowed wildcard", "subjectAltName=DNS:a.n17.test", names="*.n17.test"),
    let_in("wildcard on both sides", "subjectAltName=DNS:*.n18.test", names="*.n18.test"),
    let_in("underscore", "subjectAltName=DNS:*.n_19.test", names="a_b.n_19.test"),
    refused("label that begins with a dash", "subjectAltName=DNS:*.n20.test", names="-a.n20.test"),
    let_in("dash first, on both sides", "subjectAltName=DNS:-a.n21.test", names="-a.n21.test"),
    let_in("punycode under a wildcard", "subjectAltName=DNS:*.n22.test", names="xn--a.n22.test"),
    refused("common name", subject="/CN=a.n23.test", names="a.n23.test"),
    let_in("space in both", "subjectAltName=DNS:a n24.test", names="a n24.test"),
    let_in("address", "subjectAltName=IP:10.0.0.25", names="10.0.0.25"),
    refused("another address", "subjectAltName=IP:10.0.0.26", names="10.0.1.26"),
    refused("address as a name", "subjectAltName=DNS:10.0.0.27", names="10.0.0.27"),
    refused("wildcard for an address", "subjectAltName=DNS:*.0.0.28", names="10.0.0.28"),
    let_in("IPv6", "subjectAltName=IP:fd00::29", names="fd00:0:0::29"),
    let_in("IPv6 in brackets", "subjectAltName=IP:fd00::30", names="[fd00::30]"),
    let_in("IPv4 within IPv6", "subjectAltName=IP:::ffff:10.0.0.31", names="10.0.0.31"),
    let_in("second of the names", "subjectAltName=DNS:x.test,DNS:a.n32.test", names="a.n32.test"),
]

# Shown by servers to a member that dials them as its peers at https://`names`.
SERVERS = [
    let_in("server", "subjectAltName=IP:127.0.0.1", names="127.0.0.1"),
    let_in("server for both", "subjectAltName=IP:127.0.0.1\n" + SERVER_AND_CLIENT,
           names="127.0.0.1"),
    let_in("server for servers", "subjectAltName=IP:127.0.0.1\nextendedKeyUsage=serverAuth",
           names="127.0.0.1"),
    refused("server for clients", "subjectAltName=IP:127.0.0.1\nextendedKeyUsage=clientAuth",
            names="127.0.0.1"),
    let_in("server for any use",
           "subjectAltName=IP:127.0.0.1\nextendedKeyUsage=anyExtendedKeyUsage",
           names="127.0.0.1"),
    let_in("server with a key for encipherment",
           "subjectAltName=IP:127.0.0.1\nkeyUsage=critical,keyEncipherment", names="127.0.0.1"),
    let_in("server of 1024 bits", "subjectAltName=IP:127.0.0.1", key="rsa1024", names="127.0.0.1"),
    refused("server signed with SHA-1", "subjectAltName=IP:127.0.0.1", "rsa root", options="-sha1",
            names="127.0.0.1"),
    refused("server of another address", "subjectAltName=IP:127.0.0.2", names="127.0.0.1"),
    refused("server without names", subject="/CN=127.0.0.1", names="127.0.0.1"),
    refused("server, address as a name", "subjectAltName=DNS:127.0.0.1", names="127.0.0.1"),
    let_in("server by name", "subjectAltName=DNS:localhost", names="localhost"),
    let_in("server by a name in other letters", "subjectAltName=DNS:LocalHost", names="localhost"),
    refused("server by common name", subject="/CN=localhost", names="localhost"),
    refused("server of another name", "subjectAltName=DNS:host", names="localhost"),
    refused("server, dot behind its name", "subjectAltName=DNS:localhost.", names="localhost"),
    refused("server by a stranger", "subjectAltName=IP:127.0.0.1", "stranger", names="127.0.0.1"),
    let_in("server by one below", "subjectAltName=IP:127.0.0.1", names="127.0.0.1",
           **below_of("middle")),
    let_in("server by the second of two of one name", "subjectAltName=IP:127.0.0.1", "twin-2",
           names="127.0.0.1"),
    refused("server expired", "subjectAltName=IP:127.0.0.1", days=-1, names="127.0.0.1"),
]
