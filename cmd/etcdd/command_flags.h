#pragma once

// Flags of subcommands, by the rules of the library that etcd's subcommands use (Go's pflag): two
// dashes, a value behind "=" or in the next argument, flags and words in any order. Texts for
// mistakes and for help are in its form.
//
// Confined to one thread.

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "absl/types/span.h"

namespace etcdd::cmd {

struct CommandFlag {
  std::string_view name;
  // Where its value goes. A list has commas between its items.
  std::variant<std::string*, std::vector<std::string>*, bool*, absl::Duration*, int64_t*, uint32_t*,
               uint64_t*>
      place;
  std::string_view default_text;
  std::string_view help;
};

class CommandFlags {
 public:
  // Writes the defaults to their places, which must outlive it.
  explicit CommandFlags(std::vector<CommandFlag> flags);

  // InvalidArgument: the first mistake.
  absl::Status Parse(absl::Span<const std::string> arguments);
  bool help_wanted() const { return help_wanted_; }
  // The first argument that is neither a flag nor its value: the subcommand.
  const std::string& first_word() const { return first_word_; }

  // A line for each flag, in the order of their names.
  std::string Help() const;

 private:
  const CommandFlag* Find(std::string_view name) const;
  absl::Status Set(const CommandFlag& flag, const std::string& text);

  const std::vector<CommandFlag> flags_;
  std::map<std::string, std::string> given_;
  std::string first_word_;
  bool help_wanted_ = false;
};

}  // namespace etcdd::cmd
