#pragma once

// Compares what `probe` of remote.sh has printed with the directory.
//
// Thread-safe: no state.

#include <map>
#include <string>
#include <vector>

#include "cmd/etcddutl/cluster/desired_state.h"
#include "cmd/etcddutl/cluster/last_seen.h"
#include "cmd/etcddutl/cluster/plan.h"

namespace etcdd::utl::cluster {

// Ends the machine's record of a restore once it has the restored data.
inline constexpr char kRestoredLine[] = "restored\n";
// A machine's copy of the membership log, as of the last `apply` that has succeeded.
inline constexpr char kAppliedLog[] = ".applied.log";
// A machine's copy of init::Record::ClientsText.
inline constexpr char kIssuedClients[] = ".issued.pem";

class Probe {
 public:
  explicit Probe(const std::string& output = "");

  bool Has(const std::string& key) const { return values_.contains(key); }
  // Both are empty if the machine has printed no such line.
  std::string Value(const std::string& key) const;
  std::string FileText(const std::string& key) const;
  // Of the machine's present settings; empty if they lack it.
  std::string Setting(const std::string& variable) const;

  // The certificates, keys and secrets that those settings name, and the audit log. A member must
  // be able to read each, and needs its content, unless the path has a prefix: "may-be-empty:", or
  // "written:" for a file that the member writes or creates.
  std::vector<std::string> FilesToStart() const;

  // The request `probe`. Call it on the output of `print_settings`.
  std::vector<std::string> Request(const DesiredMember& member) const;
  // The paths of the member's folders in home directories, if they are of the cluster with `token`.
  std::vector<std::string> CopiedFolders(const std::string& token) const;
  // The variable ETCDD_VALUES for install.sh, as NAME=VALUE. `settings` is the folder's file.
  std::string ValuesForScript(const std::string& settings) const;

  // Fills in what ssh shows. `package_hash` is empty without --package.
  void Describe(const DesiredMember& member, const DesiredState& desired,
                const std::string& package_hash, Machine& m) const;
  bool NeedsPackage(const std::string& package_hash) const;
  // Of the running program, or else of the installed one. Empty: there is none.
  std::string Version() const;
  // Whether the settings have an edit with which the member has not started yet.
  bool HasUntriedSettings() const;
  // Whether a failover on the machine of `other` has removed this member, which has not rejoined.
  bool IsLeftBehindBy(const Probe& other, const std::string& peer_url) const;
  // Of the files that an older copy of the directory could replace.
  FileHashes Hashes() const;
  static FileHashes HashesOf(const DesiredMember& member);
  // Whether the settings with which the member has started list that URL.
  bool Lists(const std::string& peer_url) const;

 private:
  bool HasSecretOf(const DesiredMember& member) const;
  std::string MissingFiles(const DesiredMember& member) const;
  std::string NewerFiles(const DesiredMember& member) const;
  void DescribeRevocations(const DesiredMember& member, const DesiredState& desired,
                           Machine& m) const;
  bool SharesPeerSecret(const DesiredMember& member) const;
  std::string ObjectionTo(const DesiredMember& member, bool has_token) const;
  std::string RestartCause(const DesiredMember& member, const std::string& package_hash) const;
  bool Differs(const DesiredMember& member, const char* file) const;

  std::map<std::string, std::string> values_;
};

}  // namespace etcdd::utl::cluster
