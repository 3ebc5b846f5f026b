#include "server/rpc/range_chunks.h"

#include <algorithm>
#include <cstdint>
#include <string_view>
#include <utility>
#include <vector>

#include "server/base/coding.h"

namespace etcdd::rpc {
namespace {

constexpr uint32_t kHeaderField = 1;
constexpr uint32_t kPairsField = 2;

// Reads a well-formed reply from its front. The reply must outlive it.
class PieceReader {
 public:
  explicit PieceReader(const base::Reply& reply) {
    reply.ForEachPiece([this](std::string_view rest, const base::Bytes& owner) {
      if (!rest.empty()) pieces_.push_back({rest, owner});
    });
  }

  bool at_end() const { return next_ == pieces_.size(); }

  uint64_t TakeVarint() {
    uint64_t value = 0;
    for (int shift = 0;; shift += 7) {
      const auto byte = static_cast<uint8_t>(pieces_[next_].rest.front());
      Skip(1);
      value |= uint64_t{byte & 0x7fU} << shift;
      if (byte < 0x80) return value;
    }
  }

  void MoveTo(base::Reply* out, size_t bytes) {
    while (bytes > 0) {
      const Piece& piece = pieces_[next_];
      const size_t taken = std::min(bytes, piece.rest.size());
      if (taken == piece.owner.size()) {
        out->Append(piece.owner);
      } else {
        out->text().append(piece.rest.substr(0, taken));
      }
      Skip(taken);
      bytes -= taken;
    }
  }

 private:
  struct Piece {
    std::string_view rest;
    base::Bytes owner;  // empty for text
  };
  void Skip(size_t bytes) {
    pieces_[next_].rest.remove_prefix(bytes);
    if (pieces_[next_].rest.empty()) ++next_;
  }

  std::vector<Piece> pieces_;
  size_t next_ = 0;
};

}  // namespace

void CutIntoChunks(const base::Reply& whole, size_t first_pairs, size_t chunk_bytes,
                   absl::FunctionRef<void(base::Reply)> send) {
  base::Reply chunk;
  base::Reply rest;  // all but the pairs
  size_t pairs = 0;
  size_t pairs_max = first_pairs;
  for (PieceReader reader(whole); !reader.at_end();) {
    const uint64_t tag = reader.TakeVarint();
    const uint64_t number = reader.TakeVarint();  // or a length
    const bool is_pair = tag == base::BytesTag(kPairsField);
    if (is_pair && (pairs == pairs_max || chunk.size() >= chunk_bytes)) {
      send(std::exchange(chunk, {}));
      pairs_max = 2 * std::max<size_t>(std::exchange(pairs, 0), 1);
    }
    pairs += is_pair ? 1 : 0;
    base::Reply& out = is_pair ? chunk : rest;
    base::AppendVarint(tag, &out.text());
    base::AppendVarint(number, &out.text());
    if (is_pair || tag == base::BytesTag(kHeaderField)) reader.MoveTo(&out, number);
  }
  chunk.Append(std::move(rest));
  send(std::move(chunk));
}

}  // namespace etcdd::rpc
