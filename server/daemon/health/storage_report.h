#pragma once

// Adds what the remedies for a full database, full memory and a slow disk need to know.
//
// Confined to the loop.

#include "mvcc/store/store.h"
#include "proto/overview.pb.h"
#include "server/config/data_dir.h"
#include "server/health/diagnosis.h"

namespace etcdd::server {

v1::KeyHistory MeasureKeyHistory(const mvcc::Store& store);

// Appends the commands that move this member's WAL to the remedies for a slow disk.
void AddWalRemedies(const DataDir& dir, ConditionList* conditions);

}  // namespace etcdd::server
