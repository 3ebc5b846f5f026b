#include "raft/describe.h"

#include <cstdint>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "server/base/text/utf8.h"

namespace etcdd::raft {
namespace {

std::string Hex(uint64_t id) { return absl::StrFormat("%x", id); }

std::string HexIds(const IdSet& ids) {
  return absl::StrJoin(ids, " ", [](std::string* out, NodeId id) { out->append(Hex(id)); });
}

std::string DecimalIds(const std::vector<NodeId>& ids) {
  return absl::StrCat("[", absl::StrJoin(IdSet(ids), " "), "]");
}

// Code points beyond ASCII that Go's strconv would escape: controls, blanks other than the ASCII
// one, the byte order mark and its like, surrogates' and private areas.
bool IsPrintable(uint32_t c) {
  if (c < 0xa1 || c == 0xad || c == 0x1680 || c == 0x3000 || c == 0xfeff) return false;
  if ((c >= 0x2000 && c <= 0x200f) || (c >= 0x2028 && c <= 0x202f)) return false;
  if (c >= 0x205f && c <= 0x206f) return false;
  if ((c >= 0xe000 && c <= 0xf8ff) || c >= 0xe0000) return false;
  return (c & 0xfffe) != 0xfffe;
}

}  // namespace

std::string_view Name(MessageType type) {
  static constexpr std::string_view kNames[kMessageTypeCount] = {
      "MsgHup",           "MsgBeat",           "MsgProp",
      "MsgApp",           "MsgAppResp",        "MsgVote",
      "MsgVoteResp",      "MsgSnap",           "MsgHeartbeat",
      "MsgHeartbeatResp", "MsgUnreachable",    "MsgSnapStatus",
      "MsgCheckQuorum",   "MsgTransferLeader", "MsgTimeoutNow",
      "MsgReadIndex",     "MsgReadIndexResp",  "MsgPreVote",
      "MsgPreVoteResp",   "MsgStorageAppend",  "MsgStorageAppendResp",
      "MsgStorageApply",  "MsgStorageApplyResp", "MsgForgetLeader"};
  const auto value = static_cast<size_t>(type);
  return value < static_cast<size_t>(kMessageTypeCount) ? kNames[value] : "MsgUnknown";
}

std::string_view Name(StateType state) {
  static constexpr std::string_view kNames[] = {"StateFollower", "StateCandidate", "StateLeader",
                                                "StatePreCandidate"};
  return kNames[static_cast<size_t>(state)];
}

std::string_view Name(ConfChangeType type) {
  static constexpr std::string_view kNames[] = {"ConfChangeAddNode", "ConfChangeRemoveNode",
                                                "ConfChangeUpdateNode",
                                                "ConfChangeAddLearnerNode"};
  return kNames[static_cast<size_t>(type)];
}

std::string_view Name(ConfChangeTransition transition) {
  static constexpr std::string_view kNames[] = {"ConfChangeTransitionAuto",
                                                "ConfChangeTransitionJointImplicit",
                                                "ConfChangeTransitionJointExplicit"};
  return kNames[static_cast<size_t>(transition)];
}

std::string Describe(const ConfState& state) {
  return absl::StrFormat("Voters:%s VotersOutgoing:%s Learners:%s LearnersNext:%s AutoLeave:%s",
                         DecimalIds(state.voters), DecimalIds(state.voters_outgoing),
                         DecimalIds(state.learners), DecimalIds(state.learners_next),
                         state.auto_leave ? "true" : "false");
}

std::string Describe(const Configuration& c) {
  std::string out = absl::StrCat("voters=(", HexIds(c.voters.incoming), ")");
  if (!c.voters.outgoing.empty()) {
    absl::StrAppend(&out, "&&(", HexIds(c.voters.outgoing), ")");
  }
  if (!c.learners.empty()) absl::StrAppend(&out, " learners=(", HexIds(c.learners), ")");
  if (!c.learners_next.empty()) {
    absl::StrAppend(&out, " learners_next=(", HexIds(c.learners_next), ")");
  }
  if (c.auto_leave) out.append(" autoleave");
  return out;
}

std::string Describe(const Progress& progress) {
  static constexpr std::string_view kStates[] = {"StateProbe", "StateReplicate", "StateSnapshot"};
  std::string out =
      absl::StrFormat("%s match=%d next=%d", kStates[static_cast<size_t>(progress.state())],
                      progress.match(), progress.next());
  if (progress.learner()) out.append(" learner");
  if (progress.IsPaused()) out.append(" paused");
  if (progress.pending_snapshot() > 0) {
    absl::StrAppend(&out, " pendingSnap=", progress.pending_snapshot());
  }
  if (!progress.recently_active()) out.append(" inactive");
  if (progress.inflights().count() > 0) {
    absl::StrAppend(&out, " inflight=", progress.inflights().count());
    if (progress.inflights().Full()) out.append("[full]");
  }
  return out;
}

std::string Describe(const ConfChangeV2& change) {
  std::string out = absl::StrFormat("transition:%s", Name(change.transition));
  for (const ConfChangeSingle& single : change.changes) {
    absl::StrAppend(&out, absl::StrFormat(" changes:{type:%s node_id:%d}", Name(single.type),
                                          single.node_id));
  }
  if (!change.context.empty()) absl::StrAppend(&out, " context:", Quote(change.context.view()));
  return out;
}

std::string Quote(std::string_view bytes) {
  std::string out = "\"";
  while (!bytes.empty()) {
    uint32_t c = 0;
    const size_t length = base::Utf8Length(bytes, &c);
    if (length == 0) {
      absl::StrAppend(&out, absl::StrFormat("\\x%02x", static_cast<unsigned char>(bytes[0])));
      bytes.remove_prefix(1);
      continue;
    }
    constexpr std::string_view kEscaped = "\a\b\f\n\r\t\v\"\\";
    constexpr std::string_view kLetters = "abfnrtv\"\\";
    const size_t escape =
        length == 1 ? kEscaped.find(static_cast<char>(c)) : std::string_view::npos;
    if (escape != std::string_view::npos) {
      out.push_back('\\');
      out.push_back(kLetters[escape]);
    } else if (c < 0x20 || c == 0x7f) {
      absl::StrAppend(&out, absl::StrFormat("\\x%02x", c));
    } else if (c < 0x7f || IsPrintable(c)) {
      out.append(bytes.substr(0, length));
    } else {
      absl::StrAppend(&out, c < 0x10000 ? absl::StrFormat("\\u%04x", c)
                                        : absl::StrFormat("\\U%08x", c));
    }
    bytes.remove_prefix(length);
  }
  out.push_back('"');
  return out;
}

std::string Describe(const ProgressMap& progress) {
  std::string out;
  for (const auto& [id, one] : progress) absl::StrAppend(&out, id, ": ", Describe(one), "\n");
  return out;
}

}  // namespace etcdd::raft
