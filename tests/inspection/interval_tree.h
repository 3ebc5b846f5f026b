#pragma once

// What must hold in an interval tree.

#include "mvcc/watch/interval_tree.h"
#include "server/base/check.h"

namespace etcdd::mvcc {

// Returns the number of nodes.
template <typename Value>
size_t IntervalTree<Value>::CheckNode(const Node* node, const Node* lower, const Node* upper) {
  if (node == nullptr) return 0;
  ETCDD_CHECK(lower == nullptr || Compare(lower->begin, lower->end, *node) < 0);
  ETCDD_CHECK(upper == nullptr || Compare(upper->begin, upper->end, *node) > 0);
  bool last_is_below = node->last == node;
  for (const Node* child : {node->left.get(), node->right.get()}) {
    if (child == nullptr) continue;
    ETCDD_CHECK(child->priority <= node->priority);
    ETCDD_CHECK(!EndLess(node->last->end, child->last->end));
    last_is_below |= node->last == child->last;
  }
  ETCDD_CHECK(last_is_below && !EndLess(node->last->end, node->end));
  return 1 + CheckNode(node->left.get(), lower, node) + CheckNode(node->right.get(), node, upper);
}

template <typename Value>
void IntervalTree<Value>::CheckInvariants() const {
  ETCDD_CHECK(CheckNode(root_.get(), nullptr, nullptr) == size_);
}

}  // namespace etcdd::mvcc
