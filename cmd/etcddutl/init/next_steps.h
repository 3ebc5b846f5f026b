#pragma once

// The texts that tell the operator what to copy where. Each indented line is a shell command.
//
// Thread-safe: no state.

#include <string>
#include <vector>

#include "cmd/etcddutl/init/members.h"

namespace etcdd::utl::init {

std::string StepsAfterCreate(const std::string& dir, const std::vector<Member>& members,
                             const std::string& backup_url);
std::string StepsAfterAdd(const std::string& dir, const Member& added,
                          const std::vector<Member>& others);
// `aside` is the new path of the removed member's folder; it is empty if there was none.
std::string StepsAfterRemove(const std::string& dir, const std::string& name,
                             const std::string& aside, const std::vector<Member>& others);
std::string StepsAfterClient(const std::string& dir, const std::string& name);
std::string StepsAfterRenew(const std::string& dir, const std::vector<Member>& members,
                            const std::vector<std::string>& clients, int days);

}  // namespace etcdd::utl::init
