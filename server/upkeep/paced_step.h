// Long work goes in steps on the background strand, with pauses, so that requests do not notice.
#pragma once

#include <memory>
#include <utility>

#include "server/base/strand.h"

namespace etcdd::server {

inline void PostAfter(base::Strand* strand, absl::Duration pause, base::Task task) {
  if (pause <= absl::ZeroDuration()) return strand->Post(std::move(task));
  strand->PostAfter(pause, std::move(task));
}

// Runs `step(*work)` on `parts.background` after `pause`, and `then(result, took)` on
// `parts.strand`. Between steps only the caller holds `work`; it ends the work by letting go of it.
template <typename Parts, typename Work, typename Step, typename Then>
void PostStep(const Parts& parts, absl::Duration pause, const std::shared_ptr<Work>& work,
              Step step, Then then) {
  PostAfter(parts.background, pause, [parts, weak = std::weak_ptr(work), step, then] {
    const std::shared_ptr<Work> held = weak.lock();
    if (held == nullptr) return;
    const absl::Duration begin = parts.clock->Monotonic();
    auto result = step(*held);
    const absl::Duration took = parts.clock->Monotonic() - begin;
    parts.strand->Post(
        [call = then, made = std::move(result), took]() mutable { call(std::move(made), took); });
  });
}

}  // namespace etcdd::server
