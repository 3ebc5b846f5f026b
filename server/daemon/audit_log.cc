#include "server/daemon/audit_log.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/base/log.h"
#include "server/member/memory_accounting.h"

namespace etcdd::server {
namespace {

// A batch in the queue, one with the writer and its lines together take several times as much.
size_t AuditQueueBytesMax(const MemoryBudget& memory) {
  return std::clamp<size_t>(memory.limit_bytes / 128, 1 << 20, 16 << 20);
}

}  // namespace

absl::Status DaemonAuditLog::Open(const AuditLogConfig& config, base::FileSystem* fs,
                                  LocalMember* server, rpc::ServiceDispatcher* dispatcher) {
  base::Metrics* const metrics = &server->metrics().registry;
  const audit::Counters shown_in_any_case(metrics);
  if (config.path.empty()) return absl::OkStatus();
  auto writer = audit::Writer::Open(
      fs, &server->clock(), {config.path, config.file_bytes_max, config.old_files_max},
      {base::LogId(server->identity().member_id), server->store().revision(),
       server->RaftStatus().last_index, server->raft_term() <= 1});
  if (!writer.ok()) {
    return absl::FailedPreconditionError(
        absl::StrCat("cannot use --audit-log-path: ", writer.status().message()));
  }
  const std::optional<uint64_t> logged_index = (*writer)->logged_index();
  thread_ = base::NewThreadStrand("etcdd-audit");
  queue_.emplace(
      audit::Queue::Parts{&server->strand(), thread_.get(), &server->clock(), metrics,
                          [dispatcher] { dispatcher->quorum_wait().Review(); }},
      audit::Queue::Options{AuditQueueBytesMax(server->memory().budget()), config.delays},
      *std::move(writer));
  recorder_.emplace(server, dispatcher, &*queue_, config.read_prefixes, logged_index);
  return absl::OkStatus();
}

void DaemonAuditLog::Close() {
  if (!recorder_.has_value()) return;
  const audit::Event::Facts last = recorder_->Position();
  recorder_.reset();
  thread_.reset();
  queue_->Close(last);
  queue_.reset();
}

}  // namespace etcdd::server
