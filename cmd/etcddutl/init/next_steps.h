#pragma once

// The texts that tell the operator what has changed. An indented line is the next command.
//
// Thread-safe: no state.

#include <string>
#include <vector>

#include "cmd/etcddutl/init/members.h"
#include "server/config/config.h"

namespace etcdd::utl::init {

// Whose folders a command has changed, and which revoked clients it has left out.
struct Recipients {
  bool has_members = false;
  std::vector<std::string> clients;
  std::vector<std::string> revoked;
  std::vector<std::string> doubtful;  // those of `clients` whose key may be revoked
};

std::string StepsAfterCreate(const std::string& dir, const std::vector<Member>& members,
                             const std::string& backup_url);
std::string StepsAfterAdopt(const std::string& dir, bool has_password,
                            const server::BackupConfig& backup, bool needs_downtime);
// `own_files` are those that the operator must put on the machine.
std::string StepsAfterAdd(const std::string& dir, const std::string& name,
                          const std::vector<Member>& members, bool is_rotating,
                          const std::vector<std::string>& own_files = {});
// `aside` is the new path of the removed member's folder; it is empty if there was none.
std::string StepsAfterRemove(const std::string& dir, const std::string& name,
                             const std::string& aside, const std::vector<Member>& others);
std::string StepsAfterClient(const std::string& dir, const std::string& name);
std::string StepsAfterRevoke(const std::string& dir, const std::string& name, size_t certificates);
// Says that the client may have certificates which the record lacks. It has no final period.
std::string UnknownCertificates(const std::string& name);
std::string StepsAfterRenew(const std::string& dir, const Recipients& to, int days);
std::string StepsAfterTrust(const std::string& dir, const Recipients& to);
std::string StepsAfterIssue(const std::string& dir, const Recipients& to);
std::string StepsAfterFinish(const std::string& dir, const Recipients& to);
std::string StepsAfterRebuild(const std::string& dir, const Recipients& to);

}  // namespace etcdd::utl::init
