#pragma once

// All advice that can lose data or change the members. A remedy is a list of steps, which depends
// on the member's settings. Where no command is safe for every member, a message names a page.
//
//   absl::StrCat(cause, ". To join that cluster, ", Advice(Remedy::kJoinAgain, SetupOf(config)))
//
// tests/e2e/doctor/advice_test.py runs each remedy as it is printed, and tests/sim/operator takes
// the same steps.

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace etcdd::server {

struct Config;

inline constexpr char kPageOnReplacing[] = R"(docs/membership.md, "Replace a member")";
inline constexpr char kPageOnQuorumLoss[] = R"(docs/membership.md, "When the majority is lost")";
inline constexpr char kPageOnRefusedFailover[] = R"(docs/sites.md, "If the failover is refused")";
inline constexpr char kPageOnRestoring[] = R"(docs/backup.md, "Restore a cluster")";
inline constexpr char kPageOnTimelines[] = R"(docs/backup.md, "Two clusters in one archive")";
inline constexpr char kPageOnFullDatabase[] = R"(docs/operations.md, "A full database")";
inline constexpr char kPageOnRepairs[] = R"(docs/reference/messages.md, "A repair waits or stops")";
// For an operator whose cluster may use a revision for the second time.
inline constexpr char kRestartClients[] = "restart all clients that watch or cache keys";

// What a remedy must know of a member.
struct Setup {
  std::string name = {};
  std::string peer_urls = {};
  std::string data_dir = {};
  std::string wal_dir = {};
  std::string backup_url = {};
  std::string backup_key_file = {};
  bool is_auto = false;
  bool lists_others = false;  // in --initial-cluster
  bool is_service = false;    // etcdd.service runs it, with the settings in /etc/default/etcdd
  bool has_data = true;
  // The ID under which the cluster may list it; 0: not known. nullopt: it is not listed.
  std::optional<uint64_t> listed_id = std::nullopt;
  std::string mark = {};  // the file of Remedy::kDeleteMark
};

Setup SetupOf(const Config& config, std::optional<uint64_t> listed_id = std::nullopt);

enum class Remedy : uint8_t {
  kJoinAgain,         // gives up the member's data, and joins the cluster that runs
  kReplaceMember,     // the same, where the cluster cannot add the member by itself
  kAdmitMember,       // lets a removed member in that waits with `auto`
  kStartMember,       // with `auto`, it needs no data for that
  kFailOver,          // after the loss of the quorum
  kOverruleFailover,  // after `etcddutl failover` has refused because of another cluster
  kRestoreAlone,      // restores the only member from its archive
  kRestoreAtStart,    // lets empty members with `auto` restore the archive
  kSalvage,
  kExportSnapshot,
  kDeleteMark,  // deletes a file that keeps a start or a repair from going on
};

enum class RemedyStep : uint8_t {
  kStop,
  kRemoveMember,
  kAddMember,
  kTakeVariables,  // that `member add` has printed
  kListMembers,
  kSetAside,
  kCompareWrites,
  kFailOver,
  kOverruleFailover,
  kRestoreAlone,
  kRestoreAtStart,
  kSalvage,
  kExportSnapshot,
  kDeleteMark,
  kStart,
};

std::vector<RemedyStep> StepsOf(Remedy remedy, const Setup& setup);

// The steps as the end of a sentence, without the full stop. Commands are in backticks.
std::string Advice(Remedy remedy, const Setup& setup);

}  // namespace etcdd::server
