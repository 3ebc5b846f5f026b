#pragma once

// Certificate policies (RFC 5280, 6.1), as Go's crypto/x509 applies them. etcd asks for no policy,
// so they refuse a chain only if one of its certificates demands that some policy holds throughout,
// or maps anyPolicy. What the trusted certificate says about policies counts for nothing.
//
// Thread-safe: no state.

#include <vector>

#include "server/net/tls/certificate.h"

namespace etcdd::net {

// `chain` leads from a leaf to what is trusted.
bool PoliciesStand(const std::vector<const Certificate*>& chain);

}  // namespace etcdd::net
