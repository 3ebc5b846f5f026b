#include "server/backup/objects/encrypted_store.h"

#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/rand.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "server/backup/objects/digests.h"
#include "server/backup/objects/messages.h"
#include "server/base/check.h"
#include "server/base/status_macros.h"
#include "server/base/text/typed_text.h"

namespace etcdd::objects {
namespace {

// The header: magic, version, the key's id, salt, and a checksum of these. The checksum needs no
// key, so it tells a damaged header from a wrong key.
constexpr std::string_view kMagic =
    "\x89"
    "etcdd-enc\n";
// Every file of an archive begins so. Only this tells a plain object from a damaged header.
constexpr std::string_view kPlainMagic = "\x5e\x2a\x4d\x18";
constexpr char kFormatVersion = 1;
constexpr size_t kKeyIdBytes = 8;
constexpr size_t kSaltBytes = 32;
constexpr size_t kChecksumBytes = 4;
constexpr size_t kKeyIdOffset = kMagic.size() + 1;
constexpr size_t kChecksumOffset = kKeyIdOffset + kKeyIdBytes + kSaltBytes;
constexpr size_t kHeaderBytes = kChecksumOffset + kChecksumBytes;

// The last piece, and only that, is shorter; it may be empty.
constexpr size_t kPlainPieceBytes = size_t{64} << 10;
constexpr size_t kTagBytes = 16;
constexpr size_t kSealedPieceBytes = kPlainPieceBytes + kTagBytes;

constexpr size_t kKeyFileBytesMin = 32;
constexpr size_t kKeyFileBytesMax = 4096;

unsigned char* Unsigned(char* bytes) { return reinterpret_cast<unsigned char*>(bytes); }
const unsigned char* Unsigned(const char* bytes) {
  return reinterpret_cast<const unsigned char*>(bytes);
}

std::string KeyId(const EncryptionKey& key) {
  return HmacSha256(key.secret, "key id").substr(0, kKeyIdBytes);
}

// With the right magic in place of the header's own.
std::string HeaderChecksum(std::string_view header) {
  std::string checked(header.substr(0, kChecksumOffset));
  return Sha256(checked.replace(0, kMagic.size(), kMagic)).substr(0, kChecksumBytes);
}

std::string NewHeader(const EncryptionKey& key) {
  std::string salt(kSaltBytes, '\0');
  ETCDD_CHECK(RAND_bytes(Unsigned(salt.data()), kSaltBytes) == 1);
  const std::string header = std::string(kMagic) + kFormatVersion + KeyId(key) + salt;
  return header + HeaderChecksum(header);
}

uint64_t PlainSize(uint64_t stored) {
  if (stored < kHeaderBytes + kTagBytes) return 0;
  const uint64_t rest = stored - kHeaderBytes - kTagBytes;
  return rest - rest / kSealedPieceBytes * kTagBytes;
}

// Seals or opens the pieces of one object, in order.
class PieceCipher {
 public:
  PieceCipher(const EncryptionKey& key, std::string_view header, std::string_view name, bool seals)
      : context_(EVP_CIPHER_CTX_new(), EVP_CIPHER_CTX_free) {
    const std::string object_key = HmacSha256(key.secret, std::string(header).append(name));
    ETCDD_CHECK(context_ != nullptr);
    ETCDD_CHECK(EVP_CipherInit_ex(context_.get(), EVP_aes_256_gcm(), nullptr,
                                  Unsigned(object_key.data()), nullptr, seals ? 1 : 0) == 1);
  }

  // Appends the tag.
  void Seal(std::string* piece) {
    const size_t size = piece->size();
    piece->resize(size + kTagBytes);
    Transform(piece->data(), size);
    ETCDD_CHECK(Finish());
    ETCDD_CHECK(EVP_CIPHER_CTX_ctrl(context_.get(), EVP_CTRL_AEAD_GET_TAG, kTagBytes,
                                    piece->data() + size) == 1);
  }

  // Removes the tag. False: it does not fit.
  bool Open(std::string* piece) {
    if (piece->size() < kTagBytes) return false;
    const size_t size = piece->size() - kTagBytes;
    Transform(piece->data(), size);
    ETCDD_CHECK(EVP_CIPHER_CTX_ctrl(context_.get(), EVP_CTRL_AEAD_SET_TAG, kTagBytes,
                                    piece->data() + size) == 1);
    piece->resize(size);
    return Finish();
  }

  uint64_t pieces() const { return pieces_; }

 private:
  void Transform(char* bytes, size_t size) {
    std::array<unsigned char, 12> nonce{};
    for (size_t i = 0; i < 8; ++i) nonce[10 - i] = static_cast<unsigned char>(pieces_ >> (8 * i));
    nonce[11] = size < kPlainPieceBytes ? 1 : 0;
    ++pieces_;
    ETCDD_CHECK(EVP_CipherInit_ex(context_.get(), nullptr, nullptr, nullptr, nonce.data(), -1) ==
                1);
    int written = 0;
    ETCDD_CHECK(EVP_CipherUpdate(context_.get(), Unsigned(bytes), &written, Unsigned(bytes),
                                 static_cast<int>(size)) == 1);
    ETCDD_CHECK(static_cast<size_t>(written) == size);
  }

  bool Finish() {
    unsigned char nothing[EVP_MAX_BLOCK_LENGTH];
    int written = 0;
    if (EVP_CipherFinal_ex(context_.get(), nothing, &written) == 1) return true;
    ERR_clear_error();
    return false;
  }

  std::unique_ptr<EVP_CIPHER_CTX, void (*)(EVP_CIPHER_CTX*)> context_;
  uint64_t pieces_ = 0;
};

// Cuts the pieces of a reader to the lengths that its caller wants.
class ExactReader final : public ObjectReader {
 public:
  explicit ExactReader(std::unique_ptr<ObjectReader> reader) : reader_(std::move(reader)) {}

  // Short only at the end.
  absl::Status Read(size_t size, std::string* out) {
    out->clear();
    while (out->size() < size) {
      ETCDD_ASSIGN_OR_RETURN(const std::string_view piece, Take(size - out->size()));
      if (piece.empty()) break;
      out->append(piece);
    }
    return absl::OkStatus();
  }

  // Next gives back the beginning of an object, which was read to look for the magic, and then the
  // rest.
  void PutBack(std::string beginning) { beginning_ = std::move(beginning); }
  absl::StatusOr<std::string_view> Next() override {
    if (!std::exchange(begun_, true)) return std::string_view(beginning_);
    return Take(std::string_view::npos);
  }

 private:
  absl::StatusOr<std::string_view> Take(size_t size_max) {
    if (rest_.empty() && !ended_) {
      ETCDD_ASSIGN_OR_RETURN(rest_, reader_->Next());
      ended_ = rest_.empty();
    }
    const std::string_view piece = rest_.substr(0, size_max);
    rest_.remove_prefix(piece.size());
    return piece;
  }

  std::unique_ptr<ObjectReader> reader_;
  std::string beginning_;
  bool begun_ = false;
  std::string_view rest_;
  bool ended_ = false;
};

class OpeningReader final : public ObjectReader {
 public:
  OpeningReader(ExactReader reader, PieceCipher cipher, std::string_view name)
      : reader_(std::move(reader)), cipher_(std::move(cipher)), name_(name) {}

  absl::StatusOr<std::string_view> Next() override {
    ETCDD_RETURN_IF_ERROR(status_);
    if (ended_) return std::string_view();
    status_ = reader_.Read(kSealedPieceBytes, &piece_);
    if (status_.ok() && !cipher_.Open(&piece_)) {
      status_ = absl::DataLossError(absl::StrCat(
          "the encrypted object ", Printable(name_), " is damaged or cut",
          cipher_.pieces() == 1 && given_ == 0 ? ", or was written under another name" : "",
          ": its check fails after ", given_, " bytes"));
    }
    ETCDD_RETURN_IF_ERROR(status_);
    ended_ = piece_.size() < kPlainPieceBytes;
    given_ += piece_.size();
    return std::string_view(piece_);
  }

 private:
  ExactReader reader_;
  PieceCipher cipher_;
  const std::string name_;
  std::string piece_;
  uint64_t given_ = 0;
  bool ended_ = false;
  absl::Status status_;
};

class SealingWriter final : public ObjectWriter {
 public:
  SealingWriter(std::unique_ptr<ObjectWriter> writer, PieceCipher cipher)
      : writer_(std::move(writer)), cipher_(std::move(cipher)) {}

  absl::Status Append(std::string_view bytes) override {
    while (!bytes.empty()) {
      const std::string_view taken = bytes.substr(0, kPlainPieceBytes - piece_.size());
      piece_.append(taken);
      bytes.remove_prefix(taken.size());
      if (piece_.size() == kPlainPieceBytes) ETCDD_RETURN_IF_ERROR(WritePiece());
    }
    return absl::OkStatus();
  }

  absl::Status Commit() override {
    ETCDD_RETURN_IF_ERROR(WritePiece());
    return writer_->Commit();
  }

 private:
  absl::Status WritePiece() {
    cipher_.Seal(&piece_);
    absl::Status status = writer_->Append(piece_);
    piece_.clear();
    return status;
  }

  const std::unique_ptr<ObjectWriter> writer_;
  PieceCipher cipher_;
  std::string piece_;
};

absl::Status CheckHeader(std::string_view header, const EncryptionKey& key, std::string_view name) {
  const std::string object = absl::StrCat("the object ", Printable(name));
  const bool has_magic = kMagic.starts_with(header.substr(0, kMagic.size()));
  const bool has_checksum =
      header.size() == kHeaderBytes && header.substr(kChecksumOffset) == HeaderChecksum(header);
  if (header.starts_with(kPlainMagic)) {
    return absl::FailedPreconditionError(
        object + " is not encrypted, but a key file was given; if it was written without a key, " +
        "read it without one");
  }
  if (!has_magic || !has_checksum) {
    return absl::DataLossError(object + " is damaged or cut in the header of its encryption");
  }
  if (header[kMagic.size()] != kFormatVersion) {
    return absl::FailedPreconditionError(
        object + " is encrypted in a newer format; read it with the release that wrote it");
  }
  if (const std::string id(header.substr(kKeyIdOffset, kKeyIdBytes)); id != KeyId(key)) {
    return absl::FailedPreconditionError(absl::StrCat(
        "wrong key: ", object, " is encrypted with the key ", absl::BytesToHexString(id),
        ", and the key file holds the key ", absl::BytesToHexString(KeyId(key))));
  }
  return absl::OkStatus();
}

class EncryptedStore final : public ObjectStore {
 public:
  EncryptedStore(std::unique_ptr<ObjectStore> store, std::optional<EncryptionKey> key)
      : store_(std::move(store)), key_(std::move(key)) {}

  absl::StatusOr<std::vector<ObjectInfo>> ListFirst(std::string_view prefix, std::string_view after,
                                                    size_t enough) override {
    ETCDD_ASSIGN_OR_RETURN(auto found, store_->ListFirst(prefix, after, enough));
    if (key_.has_value()) {
      for (ObjectInfo& object : found) object.size = PlainSize(object.size);
    }
    return found;
  }

  absl::StatusOr<std::unique_ptr<ObjectReader>> NewReader(std::string_view name) override {
    ETCDD_ASSIGN_OR_RETURN(auto stored, store_->NewReader(name));
    return Decrypt(std::move(stored), name);
  }

  absl::StatusOr<std::unique_ptr<ObjectReader>> NewHeadReader(std::string_view name,
                                                              size_t bytes) override {
    // Only a whole piece can be authenticated.
    const size_t pieces = (bytes + kPlainPieceBytes - 1) / kPlainPieceBytes;
    const size_t needed = kHeaderBytes + (key_.has_value() ? pieces * kSealedPieceBytes : bytes);
    ETCDD_ASSIGN_OR_RETURN(auto stored, store_->NewHeadReader(name, needed));
    return Decrypt(std::move(stored), name);
  }

  absl::StatusOr<std::unique_ptr<ObjectWriter>> NewWriter(std::string_view name) override {
    ETCDD_ASSIGN_OR_RETURN(auto writer, store_->NewWriter(name));
    if (!key_.has_value()) return writer;
    const EncryptionKey key{writes_untrimmed_ ? key_->untrimmed_secret : key_->secret};
    const std::string header = NewHeader(key);
    ETCDD_RETURN_IF_ERROR(writer->Append(header));
    return std::make_unique<SealingWriter>(std::move(writer),
                                           PieceCipher(key, header, name, /*seals=*/true));
  }

  absl::Status Check(Access access) override { return store_->Check(access); }
  absl::Status Delete(std::string_view name) override { return store_->Delete(name); }
  absl::Status RemoveAbandoned(absl::Duration age, NameFilter is_own) override {
    return store_->RemoveAbandoned(age, is_own);
  }
  void Cancel() override { store_->Cancel(); }
  std::string Description() const override { return store_->Description(); }

 private:
  absl::StatusOr<std::unique_ptr<ObjectReader>> Decrypt(std::unique_ptr<ObjectReader> stored,
                                                        std::string_view name) {
    ExactReader reader(std::move(stored));
    std::string header;
    ETCDD_RETURN_IF_ERROR(reader.Read(kHeaderBytes, &header));
    if (key_.has_value()) {
      const EncryptionKey untrimmed{key_->untrimmed_secret};
      const bool is_untrimmed =
          !untrimmed.secret.empty() && CheckHeader(header, untrimmed, name).ok();
      if (is_untrimmed) writes_untrimmed_ = true;
      const EncryptionKey& key = is_untrimmed ? untrimmed : *key_;
      ETCDD_RETURN_IF_ERROR(CheckHeader(header, key, name));
      return std::make_unique<OpeningReader>(std::move(reader),
                                             PieceCipher(key, header, name, /*seals=*/false), name);
    }
    if (header.starts_with(kMagic)) {
      return absl::FailedPreconditionError(
          absl::StrCat("missing key: the object ", Printable(name),
                       " is encrypted; name the key file that it was written with"));
    }
    reader.PutBack(std::move(header));
    return std::make_unique<ExactReader>(std::move(reader));
  }

  const std::unique_ptr<ObjectStore> store_;
  const std::optional<EncryptionKey> key_;
  std::atomic<bool> writes_untrimmed_ = false;
};

// The lines of a key of text, without what an editor or a paste adds. In a key of raw bytes every
// byte counts, so that gives nothing.
std::string TrimmedKey(std::string_view text) {
  const std::string plain = base::WithoutByteOrderMark(text);
  std::string key;
  for (absl::string_view line : absl::StrSplit(plain, '\n', absl::SkipWhitespace())) {
    line = absl::StripAsciiWhitespace(line);
    if (!std::all_of(line.begin(), line.end(), absl::ascii_isprint)) return "";
    absl::StrAppend(&key, key.empty() ? "" : "\n", line);
  }
  return key;
}

}  // namespace

absl::StatusOr<EncryptionKey> ReadKeyFile(base::FileSystem& fs, const std::string& path) {
  std::string text;
  const auto file = fs.Open(path, base::OpenMode::kRead);
  const absl::Status read =
      file.ok() ? (*file)->ReadAt(0, kKeyFileBytesMax + 1, &text) : file.status();
  if (!read.ok()) {
    return absl::InvalidArgumentError(absl::StrCat("cannot read the key file: ", read.message()));
  }
  if (text.size() < kKeyFileBytesMin || text.size() > kKeyFileBytesMax) {
    return absl::InvalidArgumentError(absl::StrCat("the key file ", Printable(path), " must have ",
                                                   kKeyFileBytesMin, " to ", kKeyFileBytesMax,
                                                   " bytes; make one with: openssl rand -hex 32"));
  }
  const std::string trimmed = TrimmedKey(text);
  // An editor or a secret store may add or drop the end of the line.
  while (text.size() > kKeyFileBytesMin && (text.back() == '\n' || text.back() == '\r')) {
    text.pop_back();
  }
  if (trimmed.size() < kKeyFileBytesMin || trimmed == text) return EncryptionKey{Sha256(text)};
  return EncryptionKey{Sha256(trimmed), Sha256(text)};
}

std::unique_ptr<ObjectStore> NewEncryptedStore(std::unique_ptr<ObjectStore> store,
                                               std::optional<EncryptionKey> key) {
  return std::make_unique<EncryptedStore>(std::move(store), std::move(key));
}

}  // namespace etcdd::objects
