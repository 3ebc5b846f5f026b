#pragma once

// A variable of an enum type that checks each change against a list of the legal transitions.
//
//   constexpr Transition<Door> kDoor[] = {{Door::kShut, Door::kOpen}, {Door::kOpen, Door::kShut}};
//   StateMachine<Door, kDoor> door;   // begins with the enum's first value
//   door.MoveTo(Door::kOpen);

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "server/base/check.h"

namespace etcdd::archive {

template <typename State>
struct Transition {
  State from;
  State to;
};

template <typename State, const auto& kTransitions>
class StateMachine {
 public:
  static bool IsLegal(State from, State to) {
    const auto matches = [=](const auto& one) { return one.from == from && one.to == to; };
    return from == to || std::ranges::any_of(kTransitions, matches);
  }

  State get() const { return state_; }
  bool operator==(State state) const { return state_ == state; }
  void MoveTo(State next) {
    ETCDD_CHECK_MSG(IsLegal(state_, next), absl::StrCat("from state ", static_cast<int>(state_),
                                                        " to ", static_cast<int>(next)));
    state_ = next;
  }

 private:
  State state_ = {};
};

}  // namespace etcdd::archive
