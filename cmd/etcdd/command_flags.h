#pragma once

// Flags of subcommands, by the rules of the library that etcd's subcommands use (Go's pflag): two
// dashes, a value behind "=" or in the next argument, flags and words in any order. Texts for
// mistakes and for help are in its form.
//
// Thread-safe: no state; CommandFlags is const after parsing.

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "absl/types/span.h"

namespace etcdd::cmd {

struct CommandFlag {
  enum class Type { kString, kStrings, kBool, kDuration, kInt, kUint32, kUint };
  std::string_view name;
  Type type;
  std::string_view default_text;
  std::string_view help;
};

class CommandFlags {
 public:
  // `flags` must outlive it.
  explicit CommandFlags(absl::Span<const CommandFlag> flags) : flags_(flags) {}

  // InvalidArgument: the first mistake.
  absl::Status Parse(absl::Span<const std::string> arguments);
  bool help_wanted() const { return help_wanted_; }
  // The first argument that is neither a flag nor its value: the subcommand.
  const std::string& first_word() const { return first_word_; }

  // Requires: there is a flag of that name and type.
  std::string Text(std::string_view name) const;
  std::vector<std::string> Texts(std::string_view name) const;
  bool Bool(std::string_view name) const;
  int64_t Int(std::string_view name) const;  // also of unsigned ones
  absl::Duration Duration(std::string_view name) const;

  // A line for each flag, in the order of their names.
  std::string Help() const;

 private:
  const CommandFlag* Find(std::string_view name) const;
  absl::Status Set(const CommandFlag& flag, const std::string& text);

  const absl::Span<const CommandFlag> flags_;
  std::map<std::string, std::string, std::less<>> given_;
  std::string first_word_;
  bool help_wanted_ = false;
};

}  // namespace etcdd::cmd
