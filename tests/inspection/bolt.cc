// What a database file holds.

#include <string>
#include <vector>

#include "mvcc/bolt/file_reader.h"

namespace etcdd::bolt {

std::vector<std::string> FileReader::Buckets() const {
  std::vector<std::string> names;
  for (const auto& [name, bucket] : buckets_) names.push_back(name);
  return names;
}

}  // namespace etcdd::bolt
