#pragma once

// For whom an authority may sign: the extension nameConstraints (RFC 5280, 4.2.1.10), as Go's
// crypto/x509 applies it. It is asked about DNS names, addresses, mail addresses and the hosts of
// URIs in SANs, never about a certificate's subject. A constraint `a.example` permits or excludes
// that name and all below it, `.a.example` those below alone.
//
// Thread-safe: no state.

#include <string>
#include <vector>

#include "server/net/tls/certificate.h"

namespace etcdd::net {

// Why `chain`, from a leaf to what is trusted, is not one its authorities may be part of; empty: it
// is.
std::string ConstraintFault(const std::vector<const Certificate*>& chain);

}  // namespace etcdd::net
