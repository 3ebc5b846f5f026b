#pragma once

// What a member does by itself while it serves: it compacts old history and compares its data with
// that of the others.
//
// Confined to the loop, or to its thread before Run.

#include <memory>

#include "server/base/file_system.h"
#include "server/base/strand.h"
#include "server/config/config.h"
#include "server/health/facts.h"
#include "server/membership/peer_client.h"
#include "server/upkeep/auto_compactor.h"
#include "server/upkeep/corruption_checker.h"

namespace etcdd::server {

class LocalMember;
class Maintenance;

// What the pointers lead to outlives the result. The first one blocks, to read history_file.h.
std::unique_ptr<AutoCompactor> NewAutoCompactor(const Config& config, LocalMember* server,
                                                Maintenance* maintenance,
                                                const ClusterFacts* cluster, base::FileSystem* fs,
                                                base::Strand* background);
std::unique_ptr<CorruptionChecker> NewCorruptionChecker(const Config& config, LocalMember* server,
                                                        Maintenance* maintenance,
                                                        PeerClient* peers);

}  // namespace etcdd::server
