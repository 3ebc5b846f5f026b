#pragma once

// Compares what `probe` of remote.sh has printed with the directory.
//
// Thread-safe: no state.

#include <map>
#include <string>

#include "cmd/etcddutl/cluster/desired_state.h"
#include "cmd/etcddutl/cluster/plan.h"

namespace etcdd::utl::cluster {

// Ends the machine's record of a restore once it has the restored data.
inline constexpr char kRestoredLine[] = "restored\n";
// A machine's copy of the membership log, as of the last `apply` that has succeeded.
inline constexpr char kAppliedLog[] = ".applied.log";

class Probe {
 public:
  explicit Probe(const std::string& output = "");

  bool Has(const std::string& key) const { return values_.contains(key); }
  // Both are empty if the machine has printed no such line.
  std::string Value(const std::string& key) const;
  std::string FileText(const std::string& key) const;

  // Fills in what ssh shows. `package_hash` is empty without --package.
  void Describe(const DesiredMember& member, const std::string& token,
                const std::string& package_hash, Machine& m) const;
  // Whether the settings with which the member has started list that URL.
  bool Lists(const std::string& peer_url) const;

 private:
  bool SharesPeerSecret(const DesiredMember& member) const;
  std::string ObjectionTo(const DesiredMember& member, bool has_token) const;
  std::string RestartCause(const DesiredMember& member, const std::string& package_hash) const;
  bool Differs(const DesiredMember& member, const char* file) const;

  std::map<std::string, std::string> values_;
};

}  // namespace etcdd::utl::cluster
