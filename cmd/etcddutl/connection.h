#pragma once

// etcdctl's connection flags and their ETCDCTL_* variables, for commands that talk to a cluster.
//
//   const Connection connection(command);  // while the commands are declared
//   ETCDD_ASSIGN_OR_RETURN(const auto client, connection.Connect());  // when the command runs
//
// etcdctl's rules hold: a variable stands for its flag, and both together are a mistake; --user
// without a password asks for one.
//
// Confined to one thread. A Connection is cheap to copy.

#include <CLI/CLI.hpp>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "server/client/client.h"

namespace etcdd::utl {

class Connection {
 public:
  // Adds the flags to `command`, which must outlive this object. Its subcommands take them too.
  // It also adds --env-file and --config-file, as their defaults. If the command has those two
  // already, they do not choose the cluster.
  explicit Connection(CLI::App& command);

  // The rest requires that the command line is parsed.

  // What flags and variables say. May ask for a password, and the DNS for endpoints.
  // InvalidArgument names the flag or variable.
  absl::StatusOr<client::ClientOptions> Options() const;
  // A client with these options. It connects at its first call. A command that changes data prints
  // the endpoints to stderr.
  absl::StatusOr<std::unique_ptr<client::Client>> Connect(bool changes_data = false) const;
  // Whether a flag, such as "command-timeout", or its variable is set.
  bool IsGiven(std::string_view name) const;
  // The flags with which another command in the same shell reaches `endpoint` as `user`, each after
  // a space. It leaves out passwords, tokens, and what the variables already say.
  std::string FlagsToRepeat(const std::string& endpoint, const std::string& user) const;
  // The value of -w, or else of ETCDCTL_WRITE_OUT, or else "simple".
  std::string Form() const;

 private:
  // Sets the flags that the settings have, and that neither a flag nor a variable gives.
  absl::Status TakeSettings() const;

  CLI::App* command_;
  bool takes_settings_;
};

// For "--endpoints", "-d" and the like. Nothing if `flag` is no connection flag.
std::optional<bool> ConnectionFlagTakesValue(std::string_view flag);

}  // namespace etcdd::utl
