#include "cmd/etcddutl/cluster/switch_steps.h"

#include <algorithm>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "cmd/etcddutl/cluster/admin_client.h"
#include "cmd/etcddutl/cluster/machine/member_switch.h"
#include "cmd/etcddutl/cluster/switch_facts.h"
#include "proto/rpc.grpc.pb.h"
#include "server/backup/sha256.h"
#include "server/base/file_system.h"
#include "server/base/status_macros.h"

namespace etcdd::utl::cluster {
namespace {

// As long as a restore may take.
constexpr int kSnapshotTimeouts = 30;

absl::StatusOr<std::string> OnMachine(const Options& options, const Host& host,
                                      std::vector<std::string> words) {
  words.insert(words.begin(), {"run_tool", "cluster", "machine"});
  words.push_back(absl::StrCat("--seconds=", absl::ToInt64Seconds(options.timeout)));
  // There is time to stop a server before, and to start one afterwards.
  ETCDD_ASSIGN_OR_RETURN(std::string output,
                         host.shell->Call(std::move(words), 3 * options.timeout));
  absl::StripAsciiWhitespace(&output);
  return output;
}

// With `left_out`, the question goes to the other members.
std::string PeerUrlsFlag(const Reading& reading, const Host* left_out) {
  std::vector<std::string> urls;
  for (const Host& host : reading.hosts) {
    if (&host != left_out && host.member_id != 0) urls.push_back(host.desired.peer_url);
  }
  return "--peer-urls=" + absl::StrJoin(urls, ",");
}

// The stream ends with the SHA-256 of all that came before.
absl::Status SaveSnapshot(const Options& options, const Reading& reading, const Host& host) {
  ETCDD_ASSIGN_OR_RETURN(const auto client,
                         NewClient(options, reading.desired.admin, {host.desired.client_url}));
  const auto disk = base::NewPosixFileSystem();
  const std::string path = base::JoinPath(options.dir, kSnapshotOfEtcd);
  const std::string part = path + ".part";
  ETCDD_ASSIGN_OR_RETURN(const auto file, disk->Open(part, base::OpenMode::kTruncate));
  backup::Sha256 hash;
  std::string tail;  // not yet in the hash
  uint64_t size = 0;
  absl::Status saved;
  const auto take = [&](const etcdserverpb::SnapshotResponse& piece) {
    const std::string_view bytes = piece.blob();
    saved = file->WriteAt(std::exchange(size, size + bytes.size()), {bytes});
    tail.append(bytes);
    const size_t hashed = tail.size() - std::min(tail.size(), backup::kSha256Bytes);
    hash.Add(std::string_view(tail).substr(0, hashed));
    tail.erase(0, hashed);
    return saved.ok();
  };
  const absl::Status received =
      client->Receive(&etcdserverpb::Maintenance::Stub::Snapshot, etcdserverpb::SnapshotRequest(),
                      kSnapshotTimeouts * options.timeout, take);
  saved.Update(received);
  if (saved.ok() && hash.Finish() != tail) saved = absl::DataLossError("its checksum is wrong");
  if (saved.ok()) saved = file->Sync();
  if (saved.ok()) saved = disk->Rename(part, path);
  if (saved.ok()) return disk->SyncDir(options.dir);
  disk->RemoveFile(part).IgnoreError();
  return absl::FailedPreconditionError(absl::StrCat("cannot save ", path, ": ", saved.message()));
}

std::vector<std::string> WordsOf(Action action, const Reading& reading, const Host& host) {
  using enum Action;
  if (action == kPrepare) return {"block"};
  if (action == kResumeEtcd) return {"resume"};
  if (action == kFinish) return {"finish", PeerUrlsFlag(reading, nullptr)};
  if (action == kLeave) return {"leave", absl::StrCat("--member=", host.member_id)};
  if (action == kJoinEtcd) return {"join", "--initial-cluster=" + reading.listed_members};
  SwitchRecord first = host.record;
  first.phase = SwitchRecord::Phase::kStopping;
  first.full_stop_cause = reading.facts.full_stop_cause;
  return {action == kSwitch ? "switch" : (action == kStopServers ? "stop" : "start"),
          "--record=" + SwitchRecordText(first)};
}

}  // namespace

absl::StatusOr<std::string> CheckBefore(Action action, const Options& options,
                                        const Reading& reading, const Host& host) {
  const bool goes_back = action == Action::kLeave;
  for (const Host& each : reading.hosts) {
    if (!goes_back || &each != &host)
      ETCDD_RETURN_IF_ERROR(CheckHealth(each.desired.name, each.status));
  }
  // The other checks are for members that go on beside each other.
  if (!reading.facts.full_stop_cause.empty() && action == Action::kStopServers) return "";
  if (!goes_back) return OnMachine(options, host, {"check", PeerUrlsFlag(reading, nullptr)});
  return OnMachine(
      options, host,
      {"check-back", PeerUrlsFlag(reading, &host), absl::StrCat("--member=", host.member_id)});
}

absl::Status TakeSwitchStep(Action action, const Options& options, const Reading& reading,
                            const Host& host) {
  if (action == Action::kSnapshot) return SaveSnapshot(options, reading, host);
  ETCDD_ASSIGN_OR_RETURN(const std::string output,
                         OnMachine(options, host, WordsOf(action, reading, host)));
  if (output.ends_with(kUnfinished)) {
    return absl::DeadlineExceededError(absl::StrCat(
        action == Action::kSwitch ? "it has not converted its data"
                                  : "etcd has not copied the data",
        " after ", absl::FormatDuration(options.timeout), ", and goes on. Repeat the command"));
  }
  // The check before the finish has found a doubt.
  if (action == Action::kFinish && !output.empty()) return absl::FailedPreconditionError(output);
  return absl::OkStatus();
}

}  // namespace etcdd::utl::cluster
