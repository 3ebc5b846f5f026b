#include "server/backup/objects/encrypted_store.h"

#include <gtest/gtest.h>

#include "server/backup/objects/digests.h"
#include "tests/server/backup/objects/matchers.h"
#include "tests/server/backup/objects/memory_store.h"
#include "tests/support/fault_file_system.h"

namespace etcdd::objects {
namespace {

using absl::StatusCode;

constexpr size_t kHeader = 56;
constexpr size_t kPiece = 65536 + 16;

class EncryptedStoreTest : public ::testing::Test {
 protected:
  std::unique_ptr<ObjectStore> WithKey(char letter) {
    return NewEncryptedStore(bucket_.Open(), EncryptionKey{std::string(32, letter)});
  }
  std::string Sealed(const std::string& plain) {
    EXPECT_THAT(store_->Put("a", plain), Succeeds());
    return bucket_.Objects()["a"];
  }
  absl::StatusOr<std::string> Opened(const std::string& stored) {
    bucket_.Set("a", stored);
    return store_->Get("a", kAnySize);
  }

  MemoryBucket bucket_;
  std::unique_ptr<ObjectStore> store_ = WithKey('k');
};

TEST_F(EncryptedStoreTest, HidesTheBytesAndNeverSealsThemAlike) {
  const std::string sealed = Sealed("a secret value");
  EXPECT_EQ(sealed.find("secret"), sealed.npos);
  EXPECT_NE(sealed.substr(kHeader), Sealed("a secret value").substr(kHeader));
}

TEST_F(EncryptedStoreTest, CallsEveryChangedOrMissingByteDamage) {
  const std::string sealed = Sealed("a secret value");
  for (size_t i = 0; i < sealed.size(); ++i) {
    std::string changed = sealed;
    changed[i] ^= 1;
    EXPECT_THAT(Opened(changed), FailsWith(StatusCode::kDataLoss, "damaged")) << i;
    EXPECT_THAT(Opened(sealed.substr(0, i)), FailsWith(StatusCode::kDataLoss, "cut")) << i;
  }
  EXPECT_THAT(Opened(sealed + "x"), FailsWith(StatusCode::kDataLoss, "damaged"));
}

TEST_F(EncryptedStoreTest, FindsPiecesThatAreMissingMovedOrOfAnotherObject) {
  const std::string plain = Pattern(2 * 65536 + 10);
  const std::string sealed = Sealed(plain);
  const std::string header = sealed.substr(0, kHeader);
  const std::string first = sealed.substr(kHeader, kPiece);
  const std::string second = sealed.substr(kHeader + kPiece, kPiece);
  const std::string last = sealed.substr(kHeader + 2 * kPiece);
  const std::string foreign = Sealed(plain).substr(kHeader + kPiece, kPiece);
  EXPECT_TRUE(Opened(header + first + second + last).value() == plain);
  const std::string damaged[] = {first + second,         first + last,
                                 second + first + last,  first + first + last,
                                 first + foreign + last, last};
  for (const std::string& pieces : damaged) {
    EXPECT_THAT(Opened(header + pieces).status(), FailsWith(StatusCode::kDataLoss, "damaged"));
  }
}

TEST_F(EncryptedStoreTest, BindsAnObjectToItsName) {
  bucket_.Set("b", Sealed("value"));
  EXPECT_THAT(store_->Get("b", kAnySize), FailsWith(StatusCode::kDataLoss, "another name"));
}

TEST_F(EncryptedStoreTest, NamesAWrongKeyAMissingKeyAndAPlainObject) {
  Sealed("value");
  const auto needs = [](const char* text) {
    return FailsWith(StatusCode::kFailedPrecondition, text);
  };
  EXPECT_THAT(WithKey('x')->Get("a", kAnySize), needs("wrong key"));
  EXPECT_THAT(NewEncryptedStore(bucket_.Open(), {})->Get("a", kAnySize), needs("missing key"));
  EXPECT_THAT(Opened("\x5e\x2a\x4d\x18" + Pattern(1000)), needs("not encrypted"));
  EXPECT_THAT(Opened(Pattern(1000)), FailsWith(StatusCode::kDataLoss, "damaged"));
}

TEST_F(EncryptedStoreTest, AFailingStoreIsNoDamage) {
  Sealed(Pattern(100'000));
  int reads = 0;
  bucket_.SetFaults([&reads](Operation, std::string_view) {
    return ++reads == 20 ? Fault::kUnavailable : Fault::kNone;
  });
  EXPECT_THAT(store_->Get("a", kAnySize).status(), FailsWith(StatusCode::kUnavailable, ""));
}

EncryptionKey KeyOfFile(const std::string& text) {
  testing::FaultFileSystem fs;
  EXPECT_THAT(fs.Open("/key", base::OpenMode::kTruncate).value()->WriteAt(0, text), Succeeds());
  return ReadKeyFile(fs, "/key").value();
}

TEST_F(EncryptedStoreTest, AKeyThatWasPastedOrSavedElsewhereIsTheSameKey) {
  const std::string key(64, 'f');
  std::string utf16 = "\xff\xfe";
  for (const char c : key + "\r\n") utf16 += {c, '\0'};
  for (const std::string& text :
       {key + " \n", "\n\t " + key, key + "\r\n \r\n", "\xef\xbb\xbf" + key + "\r\n", utf16}) {
    EXPECT_THAT(NewEncryptedStore(bucket_.Open(), KeyOfFile(text))->Put("a", text), Succeeds());
    const auto plain = NewEncryptedStore(bucket_.Open(), EncryptionKey{Sha256(key)});
    EXPECT_EQ(plain->Get("a", kAnySize).value_or(""), text);
  }
  EXPECT_EQ(KeyOfFile(key + "\r\nf=\r\n").secret, Sha256(key + "\nf="));
  const std::string raw = " \x80" + key + " ";
  EXPECT_EQ(KeyOfFile(raw).secret, Sha256(raw));
}

TEST_F(EncryptedStoreTest, AnArchiveWhoseKeyIncludesBlanksIsReadAndContinuedWithThem) {
  const std::string text = std::string(64, 'f') + " ";
  const auto earlier = NewEncryptedStore(bucket_.Open(), EncryptionKey{Sha256(text)});
  ASSERT_THAT(earlier->Put("a", "1"), Succeeds());
  const auto store = NewEncryptedStore(bucket_.Open(), KeyOfFile(text + "\n"));
  EXPECT_EQ(store->Get("a", kAnySize).value_or(""), "1");
  ASSERT_THAT(store->Put("b", "2"), Succeeds());
  EXPECT_EQ(earlier->Get("b", kAnySize).value_or(""), "2");
}

TEST(KeyFile, NeedsEnoughBytesAndIgnoresTheEndOfTheLine) {
  testing::FaultFileSystem fs;
  EXPECT_THAT(ReadKeyFile(fs, "/key"), FailsWith(StatusCode::kInvalidArgument, "cannot read"));
  const auto read = [&fs](const std::string& text) {
    EXPECT_THAT(fs.Open("/key", base::OpenMode::kTruncate).value()->WriteAt(0, text), Succeeds());
    return ReadKeyFile(fs, "/key");
  };
  EXPECT_THAT(read("short"), FailsWith(StatusCode::kInvalidArgument, "openssl rand"));
  EXPECT_THAT(read(Pattern(5000)), FailsWith(StatusCode::kInvalidArgument, "openssl rand"));
  EXPECT_EQ(read(Pattern(64))->secret, read(Pattern(64) + "\r\n")->secret);
  EXPECT_NE(read(Pattern(64))->secret, read(Pattern(63) + "x")->secret);
}

}  // namespace
}  // namespace etcdd::objects
