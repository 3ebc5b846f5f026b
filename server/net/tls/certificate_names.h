#pragma once

// Who a certificate says it is. Host names and addresses come from its SAN only. Whether a name
// stands for a host is decided as Go's crypto/x509 does it, which etcd's users know:
//  - An IP address (in brackets or not) is compared with the SAN's addresses alone.
//  - If both the host and the name in the SAN are host names (labels of letters, digits, '-' and
//    '_', none empty, none beginning with '-'), a '*' as the whole first label of the latter stands
//    for one label, and one dot behind the host is nothing.
//  - Else the two are the same text, whatever it is, or they do not match. `.corp.example` is
//    such a text, and stands for no host.
//  - Letters count in either case.
//
// Thread-safe: no state.

#include <string>
#include <vector>

#include "server/net/tls/certificate.h"
#include "server/net/tls/openssl.h"

namespace etcdd::net {

// The user's name that a member would find in it; empty: none, or the certificate is malformed.
std::string CommonName(const X509* certificate);

// The IP addresses among the subject alternative names, as text.
std::vector<std::string> IpAddresses(const Certificate& certificate);

// Why the certificate is not one for `host`, in Go's words; empty: it is.
std::string HostFault(const Certificate& certificate, const std::string& host);

bool IsIpAddress(const std::string& host);

}  // namespace etcdd::net
