// Feeds arbitrary bytes to the readers of the log as a segment and as single messages. Whatever
// they are, a reader returns or refuses; what it returns is what the writer would write again.

#include <cstdint>
#include <string>

#include "server/base/check.h"
#include "server/base/crc32c.h"
#include "tests/fuzz/driver.h"
#include "tests/support/fault_file_system.h"
#include "wal/record.h"
#include "wal/segment_reader.h"

namespace etcdd::wal {
namespace {

constexpr char kPath[] = "/segment";

std::string Encoded(RecordEncoder& encoder) {
  std::string bytes;
  for (const std::string_view piece : encoder.Pieces()) bytes += piece;
  encoder.Clear();
  return bytes;
}

// A message that parses must survive being written and parsed again.
void CheckMessages(std::string_view bytes) {
  RecordEncoder encoder(0);
  const auto data_of = [&encoder](std::string* storage) {
    *storage = Encoded(encoder);
    const std::optional<Frame> frame = ParseFrame(storage->data());
    ETCDD_CHECK(frame.has_value());
    const std::optional<Record> record = ParseRecord(
        std::string_view(*storage).substr(kFrameHeaderBytes, frame->record_bytes));
    ETCDD_CHECK(record.has_value());
    return record->data;
  };
  std::string storage;
  if (const std::optional<EntryView> entry = ParseEntry(bytes)) {
    encoder.AddEntries(absl::MakeConstSpan(&*entry, 1));
    ETCDD_CHECK(ParseEntry(data_of(&storage)) == entry);
  }
  if (const std::optional<HardState> state = ParseHardState(bytes)) {
    encoder.AddState(*state);
    ETCDD_CHECK(ParseHardState(data_of(&storage)) == state);
  }
  if (const std::optional<SnapshotRecord> snapshot = ParseSnapshot(bytes)) {
    encoder.AddSnapshot(*snapshot);
    ETCDD_CHECK(ParseSnapshot(data_of(&storage)) == snapshot);
  }
  ParseRecord(bytes);
}

// Every record read has the right checksum, and the reader stays inside the file. True when it
// has read one.
bool CheckSegment(std::string_view bytes, bool is_last) {
  testing::FaultFileSystem fs;
  auto file = fs.Open(kPath, base::OpenMode::kCreate);
  ETCDD_CHECK(file.ok() && (*file)->WriteAt(0, bytes).ok());
  SegmentReader reader(**file, kPath, is_last, std::nullopt);
  ETCDD_CHECK(reader.Init().ok());
  uint32_t crc = 0;
  while (true) {
    Record record{};
    const absl::StatusOr<SegmentReader::Outcome> outcome = reader.Next(&record);
    ETCDD_CHECK(reader.valid_end() <= bytes.size() && reader.valid_end() % 8 == 0);
    if (!outcome.ok()) {
      ETCDD_CHECK(absl::IsDataLoss(outcome.status()));
      return reader.valid_end() > 0;
    }
    if (*outcome != SegmentReader::Outcome::kRecord) {
      ETCDD_CHECK(is_last || *outcome == SegmentReader::Outcome::kEnd);
      return reader.valid_end() > 0;
    }
    crc = record.type == RecordType::kCrc ? record.crc : base::Crc32c(crc, record.data);
    ETCDD_CHECK(crc == record.crc);
    CheckMessages(record.data);
  }
}

bool FuzzWalRecord(std::string_view bytes) {
  CheckMessages(bytes);
  CheckSegment(bytes, true);
  return CheckSegment(bytes, false);
}

const testing::Target kWalRecordTarget("wal_record", FuzzWalRecord);

}  // namespace
}  // namespace etcdd::wal
