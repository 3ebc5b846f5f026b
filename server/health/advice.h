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
inline constexpr char kPageOnDamage[] = "docs/damage.md";
inline constexpr char kPageOnTwoClusters[] = R"(docs/troubleshooting.md, "Two clusters run")";
inline constexpr char kPageOnRestoringAgain[] = R"(docs/backup.md, "After the restore")";
inline constexpr char kPageOnEmptyStart[] = R"(docs/backup.md, "A cluster has started empty")";
inline constexpr char kPageOnAcceptingLoss[] = R"(docs/backup.md, "Accept a loss")";
inline constexpr char kPageOnLostWrites[] = R"(docs/undo.md, "Lost writes")";
inline constexpr char kPageOnFailingBack[] = R"(docs/sites.md, "Fail back")";
inline constexpr char kPageOnRehearsals[] = R"(docs/sites.md, "Rehearse a failover")";
inline constexpr char kPageOnWaiting[] =
    R"(docs/reference/membership-rules.md, "Why a member waits")";
inline constexpr char kPageOnLearnerLimit[] =
    R"(docs/reference/membership-rules.md, "The learner limit")";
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
  std::string mark = {};      // the file of Remedy::kDeleteMark
  std::string timeline = {};  // that a remedy for the archive reads, keeps or deletes
  uint64_t bootstrap_id = 0;  // of the data that Remedy::kServeOwnData keeps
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
  kDeleteMark,      // deletes a file that keeps a start or a repair from going on
  kServeOwnData,    // lets a member serve that has yielded to another cluster
  kListAllMembers,  // lets an empty member with `auto` find its cluster
  kUpdateAddress,   // makes the cluster list the member at Setup::peer_urls; needs a quorum
  // These let empty members with `auto` create an empty cluster.
  kStartWithUnusedArchive,
  kStartWithoutRestore,
  // These work on the archive.
  kListLostWrites,
  kPutBack,     // follows kListLostWrites
  kAcceptLoss,  // keeps the timeline, and gives up what it lacks
  kSaveTimeline,
  kRestoreTimeline,
  kDeleteTimeline,
};

enum class RemedyStep : uint8_t {
  kStop,
  kRemoveMember,
  kAddMember,      // always as a learner, so that the quorum does not need it before it runs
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
  kNameBootstrapId,
  kStart,
  kPromoteMember,  // with `auto`, a learner promotes itself
  kUpdateAddress,
  kStartWithUnusedArchive,
  kStartWithoutRestore,
  kListLostWrites,
  kPutBack,
  kAcceptLoss,
  kSaveTimeline,
  kRestoreTimeline,
  kDeleteTimeline,
};

std::vector<RemedyStep> StepsOf(Remedy remedy, const Setup& setup);

// The steps as the end of a sentence, without the full stop. Commands are in backticks.
std::string Advice(Remedy remedy, const Setup& setup);

}  // namespace etcdd::server
