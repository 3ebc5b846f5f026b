#pragma once

// Rounds the period that can be restored to whole seconds, because tools such as jq parse no
// fractions. Blocks; thread-safe.

#include "server/backup/archive/catalog.h"
#include "server/backup/archive/shipping/context.h"
#include "server/backup/archive/shipping/dry_run.h"
#include "server/backup/objects/object_store.h"

namespace etcdd::archive {

// An end stays exact if the period has no whole second, or if a restore would refuse the rounded
// time. Only the log file around that time shows this for sure. One that is larger than
// Options::dry_run_log_bytes_max is not read; it passes unless it was uploaded after a pause.
Period RoundInward(objects::ObjectStore& store, const Timeline& timeline, const Span& window,
                   const Period& exact, const Options& options);

}  // namespace etcdd::archive
