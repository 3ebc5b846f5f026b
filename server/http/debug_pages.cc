#include "server/http/debug_pages.h"

#include <sys/resource.h>

#include <string>

#include "absl/strings/str_cat.h"
#include "raft/describe.h"
#include "server/base/abseil.h"
#include "server/http/response.h"
#include "server/member/memory_accounting.h"

namespace etcdd::http {
namespace {

constexpr std::string_view kProfiles = "/debug/pprof/";

constexpr char kAboutProfiles[] =
    "etcdd is not written in Go and has none of its profiles. Instead, on the machine it runs on:\n"
    "\n"
    "CPU      perf top -p PID, or perf record -g -p PID and perf report\n"
    "threads  gdb -p PID -batch -ex 'thread apply all backtrace'\n"
    "memory   /proc/PID/smaps_rollup\n"
    "\n"
    "What the member does is in /metrics, what raft knows in /debug/vars.\n";

// In etcd's words. Only a leader knows the progress of the members.
std::string RaftStatus(const raft::NodeStatus& status) {
  constexpr const char* kStates[] = {"StateProbe", "StateReplicate", "StateSnapshot"};
  std::string progress;
  for (const raft::PeerStatus& peer : status.peers) {
    absl::StrAppend(&progress, progress.empty() ? "\"" : ",\"", absl::Hex(peer.id),
                    "\":{\"match\":", peer.match, ",\"next\":", peer.next, ",\"state\":\"",
                    kStates[static_cast<size_t>(peer.state)], "\"}");
  }
  const raft::HardState& hard = status.hard_state;
  return absl::StrCat("{\"id\":\"", absl::Hex(status.id), "\",\"term\":", hard.term, ",\"vote\":\"",
                      absl::Hex(hard.vote), "\",\"commit\":", hard.commit, ",\"lead\":\"",
                      absl::Hex(status.soft_state.leader), "\",\"raftState\":\"",
                      Abseil(raft::Name(status.soft_state.state)),
                      "\",\"applied\":", status.applied, ",\"progress\":{", progress,
                      "},\"leadtransferee\":\"", absl::Hex(status.transfer_target), "\"}");
}

std::string MemoryUse(const server::LocalMember& server) {
  std::string parts;
  for (const server::MemoryPart& part : server.memory().Parts()) {
    absl::StrAppend(&parts, ",\"", absl::string_view(part.name.data(), part.name.size()),
                    "\":{\"bytes\":", part.bytes, ",\"max\":", part.bytes_max, "}");
  }
  return absl::StrCat("{\"limit\":", server.memory().budget().limit_bytes, parts, "}");
}

}  // namespace

net::Http1Response VarsPage(const server::LocalMember& server, std::string_view method) {
  if (method != "GET") return MethodNotAllowed("GET");
  rlimit descriptors{};
  getrlimit(RLIMIT_NOFILE, &descriptors);
  net::Http1Response response;
  response.content_type = "application/json; charset=utf-8";
  response.body = absl::StrCat("{\n\"file_descriptor_limit\": ", descriptors.rlim_cur,
                               ",\n\"memory\": ", MemoryUse(server),
                               ",\n\"raft.status\": ", RaftStatus(server.RaftStatus()), "\n}\n");
  return response;
}

net::Http1Response ProfilesPage(std::string_view path) {
  net::Http1Response response;
  if (path.substr(0, kProfiles.size()) != kProfiles) return NotFound();
  // Below it are the profiles themselves, for tools that would not read a text.
  response.status = path == kProfiles ? 200 : 501;
  response.content_type = kPlainText;
  response.body = kAboutProfiles;
  return response;
}

}  // namespace etcdd::http
