#pragma once

// How a member with --initial-cluster-state=auto shows that it belongs to its cluster. Neither the
// token nor the secret crosses the wire.
//
// Values and pure functions.

#include <string>
#include <string_view>
#include <vector>

namespace etcdd::membership {

// Hex digits of an HMAC. The key is Config::JoinKey.
std::string JoinProof(std::string_view key, std::string_view text);
// Takes the same time wherever the proofs differ.
bool IsJoinProof(std::string_view proof, std::string_view key, std::string_view text);

// One proof for each secret of --peer-tls-secret-file, joined by commas. A peer port accepts
// callers without a certificate while its cluster moves to the secret, so a handshake is not
// enough.
std::string PeerSecretProofs(const std::vector<std::string>& secrets, std::string_view text);
// Whether one of `proofs` was made with one of `secrets`.
bool ProvesPeerSecret(const std::string& proofs, const std::vector<std::string>& secrets,
                      std::string_view text);

// Whom a member with `auto` adds to its cluster.
struct JoinRules {
  std::string key;
  bool has_secret = false;
  bool has_tls = false;                // on a peer URL
  bool verifies_certificates = false;  // on all peer URLs
  std::vector<std::string> peer_secrets = {};
};

}  // namespace etcdd::membership
