#include "server/backup/archive/header.h"

#include <optional>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "server/base/abseil.h"
#include "server/base/check.h"
#include "server/base/coding.h"
#include "server/base/crc32c.h"
#include "server/base/status_macros.h"

namespace etcdd::archive {
namespace {

// RFC 8878, section 3.1.2.
constexpr uint32_t kSkippableFrame = 0x184D2A5E;
constexpr std::string_view kSignature = "etcdd-archive";
constexpr size_t kWordBytes = 4;

void AppendWord(uint32_t word, std::string* out) {
  for (size_t i = 0; i < kWordBytes; ++i) out->push_back(static_cast<char>(word >> (8 * i)));
}

uint32_t ReadWord(std::string_view in) {
  uint32_t word = 0;
  for (size_t i = 0; i < kWordBytes; ++i) word |= uint32_t{static_cast<uint8_t>(in[i])} << (8 * i);
  return word;
}

// The content of the frame, without its checksum.
absl::StatusOr<std::string_view> TakeSkippableFrame(const File& file, std::string_view* bytes) {
  if (bytes->size() < 2 * kWordBytes) return Damaged(file, "it is cut short");
  const size_t size = ReadWord(bytes->substr(kWordBytes));
  if (ReadWord(*bytes) != kSkippableFrame || size < kWordBytes ||
      size > kHeaderBytesMax - 2 * kWordBytes) {
    return Damaged(file, "it does not begin with the header of an archive's file");
  }
  bytes->remove_prefix(2 * kWordBytes);
  if (bytes->size() < size) return Damaged(file, "it is cut short");
  const std::string_view content = bytes->substr(0, size - kWordBytes);
  if (ReadWord(bytes->substr(content.size())) != base::Crc32c(0, content)) {
    return Damaged(file, "the checksum of its header is wrong");
  }
  bytes->remove_prefix(size);
  return content;
}

absl::StatusOr<OpenedFile> ReadPastHeader(std::unique_ptr<objects::ObjectReader> reader,
                                          const File& file, size_t count) {
  OpenedFile opened;
  opened.reader = std::move(reader);
  while (opened.reader != nullptr && opened.rest.size() < kHeaderBytesMax) {
    ETCDD_ASSIGN_OR_RETURN(const std::string_view piece, opened.reader->Next());
    opened.rest += piece;
    if (piece.empty()) opened.reader = nullptr;
  }
  std::string_view rest = opened.rest;
  ETCDD_ASSIGN_OR_RETURN(opened.numbers, TakeHeader(file, count, &rest));
  opened.rest.erase(0, opened.rest.size() - rest.size());
  return opened;
}

}  // namespace

std::string EncodeHeader(std::string_view name, const std::vector<uint64_t>& numbers) {
  std::string content(kSignature);
  base::AppendVarint(kFormatVersion, &content);
  base::AppendVarint(name.size(), &content);
  content += name;
  for (const uint64_t number : numbers) base::AppendVarint(number, &content);
  std::string header;
  AppendWord(kSkippableFrame, &header);
  AppendWord(static_cast<uint32_t>(content.size() + kWordBytes), &header);
  header += content;
  AppendWord(base::Crc32c(0, content), &header);
  ETCDD_CHECK(header.size() <= kHeaderBytesMax);
  return header;
}

absl::StatusOr<std::vector<uint64_t>> TakeHeader(const File& file, size_t count,
                                                 std::string_view* bytes) {
  ETCDD_ASSIGN_OR_RETURN(std::string_view content, TakeSkippableFrame(file, bytes));
  const auto malformed = [&] { return Damaged(file, "its header is malformed"); };
  if (!content.starts_with(kSignature)) return malformed();
  content.remove_prefix(kSignature.size());
  const std::optional<uint64_t> version = base::TakeVarint(&content);
  if (!version.has_value()) return malformed();
  if (*version != kFormatVersion) {
    return absl::FailedPreconditionError(
        absl::StrCat(file.Name(), " has version ", *version, " of the archive's format, and this ",
                     "program reads version ", kFormatVersion, "; use a newer one"));
  }
  const std::optional<uint64_t> name_bytes = base::TakeVarint(&content);
  if (!name_bytes.has_value() || *name_bytes > content.size()) return malformed();
  if (const std::string_view name = content.substr(0, *name_bytes); name != file.Name()) {
    return Damaged(file, absl::StrCat("it was written as ", absl::CHexEscape(Abseil(name))));
  }
  content.remove_prefix(*name_bytes);
  std::vector<uint64_t> numbers;
  while (!content.empty()) {
    const std::optional<uint64_t> number = base::TakeVarint(&content);
    if (!number.has_value()) return malformed();
    numbers.push_back(*number);
  }
  if (numbers.size() < count) return malformed();
  return numbers;
}

absl::StatusOr<OpenedFile> OpenFile(objects::ObjectStore& store, const File& file, size_t count) {
  ETCDD_ASSIGN_OR_RETURN(auto reader, store.NewReader(file.Name()));
  return ReadPastHeader(std::move(reader), file, count);
}

absl::StatusOr<std::vector<uint64_t>> ReadHeader(objects::ObjectStore& store, const File& file,
                                                 size_t count) {
  ETCDD_ASSIGN_OR_RETURN(auto reader, store.NewHeadReader(file.Name(), kHeaderBytesMax));
  ETCDD_ASSIGN_OR_RETURN(OpenedFile opened, ReadPastHeader(std::move(reader), file, count));
  return std::move(opened.numbers);
}

absl::Status Damaged(const File& file, absl::string_view why) {
  return absl::DataLossError(absl::StrCat(file.Name(), " is damaged: ", why));
}

}  // namespace etcdd::archive
