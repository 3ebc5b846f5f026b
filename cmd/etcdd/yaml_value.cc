#include "cmd/etcdd/yaml_value.h"

#include <yaml-cpp/eventhandler.h>
#include <yaml-cpp/yaml.h>

#include <algorithm>
#include <cmath>
#include <optional>
#include <set>
#include <sstream>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "cmd/etcdd/flag_values.h"

namespace etcdd::cmd {
namespace {

using YamlKind = YamlValue::Kind;

// An alias stands for all of its node: a few lines can hold billions of values. They count as if
// they were written out, and so do tags, which a directive can make long.
constexpr size_t kValuesMax = 200'000;  // keys too
constexpr size_t kLevelsMax = 100;
constexpr size_t kValueBytesMax = 64 << 20;

// The library may scan all of a document before it tells of its first value, and takes about 250
// bytes for each token. Between two tokens there is always one of these.
constexpr std::string_view kMarks = "[]{},:-?&*!|>'\"%\n";
constexpr ptrdiff_t kMarksMax = 1'000'000;

constexpr std::string_view kTagPrefix = "tag:yaml.org,2002:";

// "true" or "false"; empty: it is neither.
std::string BoolOf(const std::string& text) {
  for (const char* yes :
       {"y", "Y", "yes", "Yes", "YES", "true", "True", "TRUE", "on", "On", "ON"}) {
    if (text == yes) return "true";
  }
  for (const char* no :
       {"n", "N", "no", "No", "NO", "false", "False", "FALSE", "off", "Off", "OFF"}) {
    if (text == no) return "false";
  }
  return "";
}

// Whether it is a number, and then its whole value.
bool ReadNumber(const std::string& text, std::string* whole) {
  const std::string digits = absl::StrReplaceAll(text, {{"_", ""}});
  if (const auto number = ParseInt(digits); number.ok()) {
    *whole = absl::StrCat(*number);
    return true;
  }
  if (const auto number = ParseUint(digits); number.ok()) {
    *whole = absl::StrCat(*number);
    return true;
  }
  // "1", "-1.", ".5", "+1.5e-3". Abseil would also take blanks, hex digits, "inf" and "nan".
  if (digits.find_first_not_of("0123456789.eE+-") != digits.npos) return false;
  double number = 0;
  if (!absl::SimpleAtod(digits, &number)) return false;
  constexpr double kWholeMax = 1e21;  // above, Go writes numbers with an exponent
  if (std::trunc(number) == number && std::abs(number) < kWholeMax) {
    *whole = absl::StrFormat("%.0f", number == 0 ? 0 : number);
  }
  return true;
}

// Only an exception of the library stops its parser.
[[noreturn]] void Refuse(const YAML::Mark& mark, const std::string& what) {
  throw YAML::Exception(YAML::Mark::null_mark(), absl::StrCat("line ", mark.line + 1, ": ", what));
}

// Builds the document from the parser's events. The library's own nodes would take their memory
// before any limit is looked at.
class DocumentReader final : public YAML::EventHandler {
 public:
  YamlValue TakeRoot() { return std::move(root_); }
  bool is_stuck() const { return is_stuck_; }

  // At a comma outside brackets, the library reports empty documents without end.
  void OnDocumentStart(const YAML::Mark& mark) override {
    is_stuck_ = std::exchange(start_, mark.pos) == mark.pos;
    if (is_stuck_) Refuse(mark, "did not find expected node content. Remove the comma");
  }
  void OnDocumentEnd() override {}

  void OnNull(const YAML::Mark& mark, YAML::anchor_t anchor) override {
    Count(mark, {1, 0, 0});
    Place(mark, anchor, {YamlValue(), {1, 0, 0}});
  }

  void OnScalar(const YAML::Mark& mark, const std::string& tag, YAML::anchor_t anchor,
                const std::string& text) override {
    const Size size = {1, 0, tag.size() + text.size()};
    Count(mark, size);
    const std::string name = tag.starts_with(kTagPrefix) ? tag.substr(kTagPrefix.size()) : tag;
    if (name == "binary") Refuse(mark, "!!binary is not supported");
    Place(mark, anchor, {ScalarOf(name, text), size, text == "<<" && tag != "!"});
  }

  void OnAlias(const YAML::Mark& mark, YAML::anchor_t anchor) override {
    const auto found = anchors_.find(anchor);
    if (found == anchors_.end()) Refuse(mark, "an anchor's value contains itself");
    Count(mark, found->second.size);
    Place(mark, YAML::NullAnchor, found->second);
  }

  void OnSequenceStart(const YAML::Mark& mark, const std::string& tag, YAML::anchor_t anchor,
                       YAML::EmitterStyle::value /*style*/) override {
    Begin(mark, tag, anchor, YamlKind::kList);
  }
  void OnMapStart(const YAML::Mark& mark, const std::string& tag, YAML::anchor_t anchor,
                  YAML::EmitterStyle::value /*style*/) override {
    Begin(mark, tag, anchor, YamlKind::kMap);
  }
  void OnSequenceEnd() override { End(); }
  void OnMapEnd() override { End(); }

 private:
  struct Size {
    size_t values;
    size_t levels;  // below it
    size_t bytes;   // of texts
  };
  struct Node {
    YamlValue value;
    Size size;
    bool merges = false;  // as a key
  };
  // A list or a map that has not ended.
  struct Open {
    YAML::Mark mark;
    YAML::anchor_t anchor;
    Node node;
    std::optional<Node> key;             // whose value comes next
    std::set<std::string> written = {};  // keys whose value has not come by a merge
  };

  static YamlValue ScalarOf(const std::string& tag, const std::string& text) {
    YamlValue value;
    value.kind = YamlKind::kText;
    value.text = text;
    // "?" is the tag of what has neither a tag nor quotes.
    if (tag != "?" && !tag.empty() && tag != "bool" && tag != "int" && tag != "float") return value;
    value.plain = BoolOf(text);
    if (!value.plain.empty()) {
      value.kind = YamlKind::kBool;
    } else if (ReadNumber(text, &value.plain)) {
      value.kind = YamlKind::kNumber;
    }
    return value;
  }

  void Count(const YAML::Mark& mark, const Size& size) {
    values_ += size.values;
    bytes_ += size.bytes;
    if (values_ > kValuesMax || open_.size() + size.levels > kLevelsMax) {
      Refuse(mark, absl::StrCat("the document has too many values or levels: at most ", kValuesMax,
                                " and ", kLevelsMax, ", with its aliases written out"));
    }
    if (bytes_ > kValueBytesMax) {
      Refuse(mark, absl::StrCat("the document is too long: at most ", kValueBytesMax >> 20,
                                " MiB, with its aliases written out"));
    }
  }

  void Begin(const YAML::Mark& mark, const std::string& tag, YAML::anchor_t anchor, YamlKind kind) {
    Count(mark, {1, 0, tag.size()});
    open_.push_back({mark, anchor, {YamlValue(), {1, 0, 0}}, std::nullopt});
    open_.back().node.value.kind = kind;
  }

  void End() {
    Open ended = std::move(open_.back());
    open_.pop_back();
    Place(ended.mark, ended.anchor, std::move(ended.node));
  }

  // Puts a complete node where it belongs.
  void Place(const YAML::Mark& mark, YAML::anchor_t anchor, Node node) {
    if (anchor != YAML::NullAnchor) {
      // Anchors within anchors keep the same values many times.
      Count(mark, {0, 0, node.size.bytes + node.size.values * sizeof(YamlValue)});
      anchors_.emplace(anchor, node);
    }
    if (open_.empty()) {
      root_ = std::move(node.value);
      return;
    }
    Open& parent = open_.back();
    Size& size = parent.node.size;
    size = {size.values + node.size.values, std::max(size.levels, node.size.levels + 1),
            size.bytes + node.size.bytes};
    YamlValue& outer = parent.node.value;
    if (outer.kind == YamlKind::kList) return outer.items.push_back(std::move(node.value));
    if (!parent.key.has_value()) {
      const YamlKind kind = node.value.kind;
      if (kind == YamlKind::kNull || kind == YamlKind::kList || kind == YamlKind::kMap) {
        Refuse(mark, "a key is no text");
      }
      parent.key = std::move(node);
      return;
    }
    Node key = *std::exchange(parent.key, std::nullopt);
    if (key.merges) return Merge(mark, std::move(node.value), &parent);
    if (!parent.written.insert(key.value.text).second) outer.replaced.push_back(key.value.text);
    outer.entries.insert_or_assign(std::move(key.value.text), std::move(node.value));
  }

  static void Merge(const YAML::Mark& mark, YamlValue value, Open* into) {
    YamlValue& out = into->node.value;
    std::vector<YamlValue> maps;
    if (value.kind == YamlKind::kList) {
      maps = std::move(value.items);
    } else {
      maps.push_back(std::move(value));
    }
    // Backwards: the first one counts.
    for (auto map = maps.rbegin(); map != maps.rend(); ++map) {
      if (map->kind != YamlKind::kMap) {
        Refuse(mark, "map merge requires map or sequence of maps as the value");
      }
      for (auto& [key, entry] : map->entries) {
        if (into->written.erase(key) > 0) out.replaced.push_back(key);
        out.entries.insert_or_assign(key, std::move(entry));
      }
    }
  }

  YamlValue root_;
  std::vector<Open> open_;
  std::map<YAML::anchor_t, Node> anchors_;
  int start_ = -1;  // of the last document
  bool is_stuck_ = false;
  size_t values_ = 0;
  size_t bytes_ = 0;
};

// The library's errors for a tab seldom name it; they are in its line, or in the nearest one above
// that is not empty. Tabs elsewhere may be legal, and JSON may be indented with them.
std::string TabAdvice(const std::string& text, const YAML::Mark& error) {
  const size_t begin = text.find_first_not_of(" \t\n");
  if (error.is_null() || begin == text.npos || text[begin] == '{') return "";
  int number = 0;
  for (const absl::string_view line : absl::StrSplit(text, '\n')) {
    const size_t first = line.find_first_not_of(" \t");
    if (number++ < error.line || first == line.npos) continue;
    if (line.find('\t') < first) {
      return absl::StrCat(". Line ", number,
                          " is indented with a tab, which YAML does not allow: use spaces");
    }
    if (number > error.line + 1) break;
  }
  return "";
}

// etcd never reads these, so nothing in them is an error. But a comma after an empty first
// document belongs to that one, and the member must not start without its settings.
YamlValue LaterDocument(YAML::Parser& parser, const YamlValue& first) {
  DocumentReader reader;
  YamlValue later;
  try {
    while (later.kind == YamlKind::kNull && parser.HandleNextDocument(reader)) {
      later = reader.TakeRoot();
    }
  } catch (const YAML::Exception&) {
    if (first.kind == YamlKind::kNull && reader.is_stuck()) throw;
    later.kind = YamlKind::kText;
  }
  return later;
}

}  // namespace

absl::StatusOr<YamlFile> ParseYaml(std::string_view text) {
  std::string lines(text);
  // A lone CR ends a line, too, which the library does not know: all behind a comment would be part
  // of it. (Not in UTF-16, where it is half a character.)
  if (!text.starts_with("\xFF\xFE") && !text.starts_with("\xFE\xFF")) {
    lines = absl::StrReplaceAll(lines, {{"\r\n", "\n"}, {"\r", "\n"}});
  }
  const auto is_mark = [](char c) { return kMarks.find(c) != kMarks.npos; };
  if (std::count_if(lines.begin(), lines.end(), is_mark) > kMarksMax) {
    return absl::InvalidArgumentError(absl::StrCat("the document is too long: at most ", kMarksMax,
                                                   " lines, brackets and other marks of YAML"));
  }
  std::istringstream input(lines);
  DocumentReader reader;
  try {  // the library's exceptions end here
    YAML::Parser parser(input);
    parser.HandleNextDocument(reader);
    YamlValue first = reader.TakeRoot();
    YamlValue later = LaterDocument(parser, first);
    return YamlFile{std::move(first), std::move(later)};
  } catch (const YAML::Exception& error) {
    return absl::InvalidArgumentError(error.what() + TabAdvice(lines, error.mark));
  }
}

}  // namespace etcdd::cmd
