#include "server/net/tls/certificate.h"

#include <algorithm>
#include <cstdint>
#include <optional>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "server/base/text/percent.h"
#include "server/base/text/utf8.h"
#include "server/net/tls/der.h"
#include "server/net/tls/name_syntax.h"

namespace etcdd::net {
namespace {

constexpr int kUtf8String = 0x0c;
constexpr int kNumericString = 0x12;
constexpr int kPrintableString = 0x13;
constexpr int kT61String = 0x14;
constexpr int kIa5String = 0x16;
constexpr int kBmpString = 0x1e;

constexpr absl::string_view kCommonNameId = "\x55\x04\x03";

// UCS-2 without surrogates and noncharacters. One zero at the end is not part of the text.
std::optional<std::string> TextOfBmp(absl::string_view bytes) {
  if (bytes.size() % 2 != 0) return std::nullopt;
  absl::ConsumeSuffix(&bytes, absl::string_view("\0\0", 2));
  std::string text;
  for (size_t i = 0; i < bytes.size(); i += 2) {
    const unsigned point =
        static_cast<uint8_t>(bytes[i]) * 256U + static_cast<uint8_t>(bytes[i + 1]);
    if ((point >= 0xd800 && point <= 0xdfff) || (point >= 0xfdd0 && point <= 0xfdef) ||
        point >= 0xfffe) {
      return std::nullopt;
    }
    base::AppendUtf8(point, &text);
  }
  return text;
}

// An attribute's value in UTF-8.
std::optional<std::string> TextOfAttribute(const DerElement& value) {
  const absl::string_view bytes = value.content;
  std::string text;
  bool valid = false;
  switch (value.tag) {
    case kBmpString:
      return TextOfBmp(bytes);
    case kT61String:  // read as Latin-1
      for (const char byte : bytes) base::AppendUtf8(static_cast<uint8_t>(byte), &text);
      return text;
    case kUtf8String:
      valid = base::IsUtf8({bytes.data(), bytes.size()});
      break;
    case kPrintableString:  // Go allows '*' and '&', too
      valid = base::IsMadeOf(bytes, " '()+,-./:=?*&");
      break;
    case kIa5String:
      valid = IsAscii(bytes);
      break;
    case kNumericString:
      valid = bytes.find_first_not_of("0123456789 ") == absl::string_view::npos;
      break;
    default:
      break;
  }
  return valid ? std::optional<std::string>(bytes) : std::nullopt;
}

bool ReadDistinguishedName(DerReader* fields, absl::string_view* raw, std::string* common_name) {
  DerElement name;
  if (!fields->Read(der::kSequence, &name)) return false;
  *raw = name.whole;
  for (DerReader sets(name.content); !sets.empty();) {
    DerReader set;
    if (!sets.Read(der::kSet, &set)) return false;
    while (!set.empty()) {
      DerReader attribute;
      absl::string_view id;
      DerElement value;
      if (!set.Read(der::kSequence, &attribute) || !attribute.ReadOid(&id) ||
          !attribute.ReadAny(&value)) {
        return false;
      }
      std::optional<std::string> text = TextOfAttribute(value);
      if (!text.has_value()) return false;
      if (id == kCommonNameId) *common_name = *std::move(text);
    }
  }
  return true;
}

bool ReadValidityTime(DerReader* validity, absl::Time* time) {
  DerElement element;
  if (!validity->ReadAny(&element)) return false;
  const std::optional<absl::Time> parsed = ParseDerTime(element.tag, element.content);
  if (parsed.has_value()) *time = *parsed;
  return parsed.has_value();
}

// The functions below return what is wrong, in Go's words; null: nothing.

const char* ReadVersionAndSerial(DerReader* fields, Certificate* out) {
  if (fields->NextIs(der::Group(0))) {
    DerReader field;
    int64_t number = 0;  // one less than the version
    if (!fields->Read(der::Group(0), &field) || !field.ReadInt64(&number) || !field.empty() ||
        number < 0) {
      return "malformed version";
    }
    if (number > 2) return "invalid version";
    out->version = static_cast<int>(number) + 1;
  }
  if (!fields->ReadInteger(&out->serial)) return "malformed serial number";
  if (static_cast<uint8_t>(out->serial[0]) >= 0x80) return "negative serial number";
  if (out->serial.size() > 1 && out->serial[0] == 0) out->serial.remove_prefix(1);
  return nullptr;
}

const char* ReadSubjectKey(DerReader* fields, Certificate* out) {
  DerElement whole;
  if (!fields->Read(der::kSequence, &whole)) return "malformed spki";
  out->raw_key = whole.whole;
  DerReader parts(whole.content);
  Algorithm algorithm;
  DerBits bits;
  if (!ReadAlgorithm(&parts, &algorithm)) return "malformed public key algorithm identifier";
  if (!parts.ReadBits(&bits)) return "malformed subjectPublicKey";
  return ParsePublicKey(algorithm, bits.RightAligned(), &out->key);
}

// What follows the key. Fields that the version does not have are skipped.
const char* ReadLaterFields(DerReader* fields, Certificate* out) {
  if (out->version == 1) return nullptr;
  DerReader field;
  if (!fields->ReadOptional(der::Field(1), &field)) return "malformed issuerUniqueID";
  if (!fields->ReadOptional(der::Field(2), &field)) return "malformed subjectUniqueID";
  if (out->version == 2 || !fields->NextIs(der::Group(3))) return nullptr;
  DerReader list;
  if (!fields->Read(der::Group(3), &field) || !field.Read(der::kSequence, &list)) {
    return "malformed extensions";
  }
  return ParseExtensions(list, &out->extensions);
}

// `algorithm`: the one that is named beside the signature.
const char* ReadSignedPart(DerReader fields, absl::string_view algorithm, Certificate* out) {
  if (const char* fault = ReadVersionAndSerial(&fields, out)) return fault;
  if (!absl::StartsWith(fields.rest(), algorithm)) {
    return "inner and outer signature algorithm identifiers don't match";
  }
  if (!ReadAlgorithm(&fields, &out->signature_algorithm)) {
    return "malformed signature algorithm identifier";
  }
  std::string issuer_name;
  if (!ReadDistinguishedName(&fields, &out->issuer, &issuer_name)) return "invalid RDNSequence";
  DerReader validity;
  if (!fields.Read(der::kSequence, &validity) || !ReadValidityTime(&validity, &out->not_before) ||
      !ReadValidityTime(&validity, &out->not_after)) {
    return "malformed validity";
  }
  if (!ReadDistinguishedName(&fields, &out->subject, &out->common_name)) {
    return "invalid RDNSequence";
  }
  if (const char* fault = ReadSubjectKey(&fields, out)) return fault;
  return ReadLaterFields(&fields, out);
}

const char* ReadCertificate(Certificate* out) {
  DerReader all(out->der);
  DerReader parts;
  DerElement signed_part;
  DerElement algorithm;
  DerBits signature;
  if (!all.Read(der::kSequence, &parts)) return "malformed certificate";
  if (!all.empty()) return "trailing data";
  if (!parts.Read(der::kSequence, &signed_part)) return "malformed tbs certificate";
  if (!parts.Read(der::kSequence, &algorithm)) return "malformed algorithm identifier";
  if (!parts.ReadBits(&signature)) return "malformed signature";
  out->signed_part = signed_part.whole;
  out->signature = signature.RightAligned();
  return ReadSignedPart(DerReader(signed_part.content), algorithm.whole, out);
}

}  // namespace

absl::StatusOr<CertificatePtr> ParseCertificate(absl::string_view der) {
  auto certificate = std::make_unique<Certificate>(der);
  if (const char* fault = ReadCertificate(certificate.get())) {
    return absl::InvalidArgumentError(absl::StrCat("x509: ", fault));
  }
  return certificate;
}

absl::StatusOr<CertificatePtr> ParseCertificate(const X509* certificate) {
  std::string der(static_cast<size_t>(std::max(i2d_X509(certificate, nullptr), 0)), '\0');
  auto* into = reinterpret_cast<unsigned char*>(der.data());
  if (!der.empty()) i2d_X509(certificate, &into);
  return ParseCertificate(der);
}

}  // namespace etcdd::net
