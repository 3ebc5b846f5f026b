#pragma once

// Adds what the remedies for a full database and full memory need to know.
//
// Confined to the loop.

#include "mvcc/store/store.h"
#include "proto/overview.pb.h"

namespace etcdd::server {

v1::KeyHistory MeasureKeyHistory(const mvcc::Store& store);

}  // namespace etcdd::server
