#pragma once

// How far one member has come at one moment. The checkers place a request in the history by the
// positions of its member when the request arrived and when the answer left.

#include <cstdint>

namespace etcdd::sim {

// Numbers the states of users and permissions in their order. AuthEnable keeps the auth revision
// (AUTH-005), so the revision alone would not do.
inline uint64_t AuthStep(uint64_t auth_revision, bool enabled) {
  return 2 * auth_revision + (enabled ? 1 : 0);
}

struct Position {
  uint64_t index = 0;  // applied; 0: the request did not reach the member
  int64_t revision = 0;
  uint64_t auth_step = 0;
  // The process has not seen the entries up to here: it loaded their result, at its start or from
  // an image.
  uint64_t loaded_index = 0;
  bool calendar_jumped = false;  // at any time so far
  bool in_long_entry = false;    // a long compare or change holds up apply
  bool in_sweep = false;         // the store holds its writes for a large deletion
  bool in_long_read = false;     // a reader thread is at work
};

}  // namespace etcdd::sim
