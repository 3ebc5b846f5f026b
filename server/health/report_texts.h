#pragma once

// What a condition tells only in words. It may come from a member of any release, and the message
// has no field for these facts. So the words must never change, and only this file decides by them.
//
// Pure functions.

#include <cstdint>

namespace etcdd::v1 {
class Condition;
class OverviewResponse;
}  // namespace etcdd::v1

namespace etcdd::server {

// In a remedy, before the name of another condition.
inline constexpr char kDeferralWords[] = "First follow the remedy of ";

// Begins a member's note on the clients that it refuses.
inline constexpr char kRefusedClientsWords[] = "It keeps refusing clients ";

enum class RemedyKind : uint8_t {
  kGeneral,   // that of condition_texts.h, and it names no command
  kDeferred,  // it only refers to the remedy of another condition
  kSpecific,
};

RemedyKind KindOfRemedy(const v1::Condition& condition);

// Whether keys take more of the member's memory than leases or users do.
bool KeysTakeMostMemory(const v1::Condition& condition);

// Whether a member has a note on clients that it refuses.
bool NotesRefusedClients(const v1::OverviewResponse& overview);

}  // namespace etcdd::server
