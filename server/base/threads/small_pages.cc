#include "server/base/threads/small_pages.h"

#include <sys/prctl.h>

#include <atomic>

namespace etcdd::base {
namespace {

std::atomic<bool> has_forbidden_huge_pages = false;

}  // namespace

void ForbidHugePages() {
  has_forbidden_huge_pages = prctl(PR_GET_THP_DISABLE, 0UL, 0UL, 0UL, 0UL) == 0;
  AllowHugePages(false);
}

void AllowHugePages(bool allowed) {
  if (has_forbidden_huge_pages) prctl(PR_SET_THP_DISABLE, allowed ? 0UL : 1UL, 0UL, 0UL, 0UL);
}

}  // namespace etcdd::base
