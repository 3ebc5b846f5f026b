#include "tests/raft/script_text.h"

#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"

namespace etcdd::raft {
namespace {

std::string Target(NodeId id) {
  switch (id) {
    case kNoNode:
      return "None";
    case kAppendThread:
      return "AppendThread";
    case kApplyThread:
      return "ApplyThread";
    default:
      return absl::StrCat(absl::Hex(id));
  }
}

void AppendEntryText(const Entry& entry, std::string* out) {
  absl::StrAppend(out, entry.term, "/", entry.index, " ",
                  absl::string_view(Name(entry.type).data(), Name(entry.type).size()));
  if (entry.type == EntryType::kNormal) {
    absl::StrAppend(out, " ", Quote(entry.data.view()));
    return;
  }
  const auto change = DecodeConfChangeEntry(entry);
  if (!change.ok()) {
    absl::StrAppend(out, " ", change.status().message());
  } else if (!change->changes.empty()) {
    absl::StrAppend(out, " ", DescribeOperations(change->changes));
  }
}

void AppendMessage(const Message& m, const std::string& indent, std::string* out) {
  const std::string_view name = Name(m.type);
  absl::StrAppend(out, indent, Target(m.from), "->", Target(m.to), " ",
                  absl::string_view(name.data(), name.size()), " Term:", m.term,
                  " Log:", m.log_term, "/", m.index);
  if (m.reject) absl::StrAppend(out, " Rejected (Hint: ", m.reject_hint, ")");
  if (m.commit != 0) absl::StrAppend(out, " Commit:", m.commit);
  if (m.vote != kNoNode) absl::StrAppend(out, " Vote:", m.vote);
  if (m.entries.size() == 1) {
    absl::StrAppend(out, " Entries:[", Describe(m.entries[0]), "]");
  } else if (m.entries.size() > 1) {
    out->append(" Entries:[");
    for (const Entry& entry : m.entries) {
      absl::StrAppend(out, "\n", indent, "  ", Describe(entry));
    }
    absl::StrAppend(out, "\n", indent, "]");
  }
  if (m.snapshot != nullptr && !m.snapshot->empty()) {
    absl::StrAppend(out, "\n", indent, "  Snapshot: ", Describe(*m.snapshot));
  }
  if (!m.responses.empty()) {
    out->append(" Responses:[");
    for (const Message& response : m.responses) {
      out->append("\n");
      AppendMessage(response, indent + "  ", out);
    }
    absl::StrAppend(out, "\n", indent, "]");
  }
}

void AppendReadStates(const std::vector<ReadState>& states, std::string* out) {
  out->append("ReadStates [");
  for (size_t i = 0; i < states.size(); ++i) {
    absl::StrAppend(out, i == 0 ? "{" : " {", states[i].index, " [");
    const std::string_view context = states[i].context.view();
    for (size_t j = 0; j < context.size(); ++j) {
      absl::StrAppend(out, j == 0 ? "" : " ", static_cast<unsigned char>(context[j]));
    }
    out->append("]}");
  }
  out->append("]\n");
}

}  // namespace

std::string_view Name(EntryType type) {
  static constexpr std::string_view kNames[] = {"EntryNormal", "EntryConfChange",
                                                "EntryConfChangeV2"};
  return kNames[static_cast<size_t>(type)];
}

std::string Describe(const HardState& state) {
  std::string out = absl::StrCat("Term:", state.term);
  if (state.vote != kNoNode) absl::StrAppend(&out, " Vote:", state.vote);
  absl::StrAppend(&out, " Commit:", state.commit);
  return out;
}

std::string Describe(const SoftState& state) {
  return absl::StrFormat("Lead:%d State:%s", state.leader, Name(state.state));
}

std::string Describe(const Snapshot& snapshot) {
  return absl::StrFormat("Index:%d Term:%d ConfState:%s", snapshot.index, snapshot.term,
                         Describe(snapshot.conf_state));
}

std::string Describe(const Entry& entry) {
  std::string out;
  AppendEntryText(entry, &out);
  return out;
}

std::string Describe(const Message& message) {
  std::string out;
  AppendMessage(message, "", &out);
  return out;
}

std::string Describe(const Ready& ready) {
  std::string body;
  if (ready.soft_state.has_value()) absl::StrAppend(&body, Describe(*ready.soft_state), "\n");
  if (ready.hard_state.has_value()) {
    absl::StrAppend(&body, "HardState ", Describe(*ready.hard_state), "\n");
  }
  if (!ready.read_states.empty()) AppendReadStates(ready.read_states, &body);
  if (!EntriesToPersist(ready).empty()) {
    absl::StrAppend(&body, "Entries:\n", DescribeEntries(EntriesToPersist(ready)));
  }
  if (const Snapshot* snapshot = SnapshotToPersist(ready); snapshot != nullptr) {
    absl::StrAppend(&body, "Snapshot ", Describe(*snapshot), "\n");
  }
  if (!EntriesToApply(ready).empty()) {
    absl::StrAppend(&body, "CommittedEntries:\n", DescribeEntries(EntriesToApply(ready)));
  }
  if (!ready.messages.empty() || ready.storage_append.has_value() ||
      ready.storage_apply.has_value()) {
    body.append("Messages:\n");
    for (const Message& message : ready.messages) absl::StrAppend(&body, Describe(message), "\n");
    if (ready.storage_append) absl::StrAppend(&body, Describe(*ready.storage_append), "\n");
    if (ready.storage_apply) absl::StrAppend(&body, Describe(*ready.storage_apply), "\n");
  }
  if (body.empty()) return "<empty Ready>";
  return absl::StrCat("Ready MustSync=", ready.must_sync ? "true" : "false", ":\n", body);
}

std::string DescribeOperations(absl::Span<const ConfChangeSingle> changes) {
  return absl::StrJoin(changes, " ", [](std::string* out, const ConfChangeSingle& change) {
    constexpr char kLetters[] = {'v', 'r', 'u', 'l'};
    out->push_back(kLetters[static_cast<size_t>(change.type)]);
    absl::StrAppend(out, change.node_id);
  });
}

std::string DescribeEntries(absl::Span<const Entry> entries) {
  std::string out;
  for (const Entry& entry : entries) {
    AppendEntryText(entry, &out);
    out.push_back('\n');
  }
  return out;
}

}  // namespace etcdd::raft
