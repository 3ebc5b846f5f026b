#include "server/backup/objects/s3/transfers.h"

#include <optional>
#include <utility>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "server/backup/objects/s3/documents.h"
#include "server/base/status_macros.h"

namespace etcdd::objects {
namespace {

constexpr size_t kPartsMax = 10000;
// Tells which upload made an object.
constexpr const char* kUploadMarkHeader = "x-amz-meta-upload";

BucketRequest RangeRequest(const std::string& key, uint64_t offset, uint64_t bytes) {
  return {.action = "s3:GetObject",
          .method = "GET",
          .key = key,
          .headers = {{"range", absl::StrCat("bytes=", offset, "-", offset + bytes - 1)}}};
}

class Download final : public ObjectReader {
 public:
  Download(BucketClient* client, std::string key) : client_(client), key_(std::move(key)) {}

  absl::Status Fetch(uint64_t bytes) {
    piece_ = std::string();
    return client_->Call(RangeRequest(key_, fetched_, bytes),
                         [this](HttpAnswer& answer) { return Take(answer); });
  }

  absl::StatusOr<std::string_view> Next() override {
    if (std::exchange(begun_, true)) {
      if (fetched_ == size_) return std::string_view();
      ETCDD_RETURN_IF_ERROR(Fetch(kRangeBytes));
    }
    return std::string_view(piece_);
  }

 private:
  // The size of the whole object. Nothing when the answer is not the range that was asked for.
  std::optional<uint64_t> WholeSize(const HttpAnswer& answer) const {
    if (answer.status != 206) {
      // Without a length, a broken connection looks like the end.
      const bool is_whole = answer.status == 200 && (answer.headers.contains("content-length") ||
                                                     answer.headers.contains("transfer-encoding"));
      return is_whole && fetched_ == 0 ? std::optional(answer.body.size()) : std::nullopt;
    }
    const uint64_t end = fetched_ + answer.body.size();
    const std::string expected = absl::StrCat("bytes ", fetched_, "-", end - 1, "/");
    const std::string range = answer.Header("content-range");
    uint64_t size = 0;
    if (answer.body.empty() || !range.starts_with(expected) ||
        !absl::SimpleAtoi(range.substr(expected.size()), &size) || size < end) {
      return std::nullopt;
    }
    return size;
  }

  absl::Status Take(HttpAnswer& answer) {
    if (answer.status == 416 && fetched_ == 0) return absl::OkStatus();  // the object is empty
    const std::optional<uint64_t> size = WholeSize(answer);
    if (!size.has_value()) return absl::UnavailableError("the answer has another range");
    if (fetched_ > 0 && (*size != size_ || answer.Header("etag") != etag_)) {
      return absl::UnavailableError("the object was replaced while it was read");
    }
    size_ = *size;
    etag_ = answer.Header("etag");
    piece_ = std::move(answer.body);
    fetched_ += piece_.size();
    return absl::OkStatus();
  }

  BucketClient* const client_;
  const std::string key_;
  std::string etag_;
  uint64_t size_ = 0;
  uint64_t fetched_ = 0;
  std::string piece_;
  bool begun_ = false;  // the caller has the first piece
};

class Upload final : public ObjectWriter {
 public:
  Upload(BucketClient* client, std::string key) : client_(client), key_(std::move(key)) {}
  ~Upload() override {
    // What stays is for RemoveAbandoned.
    if (!id_.empty()) AbortUpload(client_, key_, id_).IgnoreError();
  }

  absl::Status Append(std::string_view bytes) override {
    // R2 refuses an upload whose parts differ in size.
    const size_t part_bytes = client_->options().part_bytes;
    while (status_.ok() && !bytes.empty()) {
      if (part_.size() == part_bytes) {
        status_ = SendPart();
        continue;
      }
      const std::string_view taken = bytes.substr(0, part_bytes - part_.size());
      // Left to itself, the string would grow to nearly twice a part.
      if (part_.size() + taken.size() > part_bytes / 4) part_.reserve(part_bytes);
      part_.append(taken);
      bytes.remove_prefix(taken.size());
    }
    return status_;
  }

  absl::Status Commit() override {
    if (status_.ok()) status_ = id_.empty() ? PutWhole() : Complete();
    return std::exchange(status_, absl::FailedPreconditionError("the writer has ended"));
  }

 private:
  // The ETag. A server that gives none has not stored the bytes, whatever its status says.
  absl::StatusOr<std::string> Put(const Query& query, const HttpHeaders& headers = {}) {
    std::string etag;
    ETCDD_RETURN_IF_ERROR(Call({.action = "s3:PutObject",
                                .method = "PUT",
                                .key = key_,
                                .query = query,
                                .headers = headers,
                                .body = part_},
                               [&etag](HttpAnswer& answer) {
                                 etag = answer.Header("etag");
                                 return etag.empty()
                                            ? absl::UnavailableError("the answer has no ETag")
                                            : absl::OkStatus();
                               }));
    return etag;
  }

  HttpHeaders CreationHeaders() const {
    HttpHeaders headers = client_->settings().creation_headers;
    headers[kUploadMarkHeader] = mark_;
    return headers;
  }

  absl::Status PutWhole() {
    const absl::Status status = Put({}, CreationHeaders()).status();
    // If only the answer was lost, a bucket that forbids overwriting has refused the next attempt.
    return !status.ok() && !absl::IsUnavailable(status) && IsPublished() ? absl::OkStatus()
                                                                         : status;
  }

  // An upload that somebody has aborted is no missing object: the caller can write it again.
  absl::Status Call(const BucketRequest& request,
                    absl::FunctionRef<absl::Status(HttpAnswer&)> accept) {
    const absl::Status status = client_->Call(request, accept);
    return absl::IsNotFound(status) ? absl::UnavailableError(status.message()) : status;
  }

  absl::Status Begin() {
    return Call({.action = "s3:PutObject",
                 .method = "POST",
                 .key = key_,
                 .query = {{"uploads", ""}},
                 .headers = CreationHeaders()},
                [this](HttpAnswer& answer) -> absl::Status {
                  ETCDD_ASSIGN_OR_RETURN(id_, ParseUploadId(answer.body));
                  return absl::OkStatus();
                });
  }

  absl::Status SendPart() {
    if (etags_.size() == kPartsMax) {
      return absl::FailedPreconditionError(absl::StrCat(
          "the object is too large for an upload to S3: it has more than ", kPartsMax, " parts of ",
          client_->options().part_bytes, " bytes; back up to a directory"));
    }
    if (id_.empty()) ETCDD_RETURN_IF_ERROR(Begin());
    const Query query = {{"partNumber", absl::StrCat(etags_.size() + 1)}, {"uploadId", id_}};
    ETCDD_ASSIGN_OR_RETURN(std::string etag, Put(query));
    etags_.push_back(std::move(etag));
    part_.clear();
    return absl::OkStatus();
  }

  absl::Status Complete() {
    ETCDD_RETURN_IF_ERROR(SendPart());
    const std::string list = CompletionRequest(etags_);
    absl::Status status = Call({.action = "s3:PutObject",
                                .method = "POST",
                                .key = key_,
                                .query = {{"uploadId", id_}},
                                .headers = {{"content-type", "application/xml"}},
                                .body = list},
                               [](HttpAnswer& answer) { return CheckCompletion(answer.body); });
    // If only the answer was lost, the next attempt has found no upload.
    if (!status.ok() && !IsPublished()) return status;
    id_.clear();
    return absl::OkStatus();
  }

  bool IsPublished() {
    std::string mark;
    const absl::Status read = Call(RangeRequest(key_, 0, 1), [&mark](HttpAnswer& answer) {
      mark = answer.Header(kUploadMarkHeader);
      return absl::OkStatus();
    });
    return read.ok() && mark == mark_;
  }

  BucketClient* const client_;
  const std::string key_;
  std::string id_;  // of the multipart upload, while there is one
  const std::string mark_ = absl::StrCat(absl::Hex(client_->NextRandom()));
  std::vector<std::string> etags_;
  std::string part_;
  absl::Status status_;
};

}  // namespace

absl::StatusOr<std::unique_ptr<ObjectReader>> NewDownload(BucketClient* client, std::string key,
                                                          uint64_t first_range_bytes) {
  auto download = std::make_unique<Download>(client, std::move(key));
  ETCDD_RETURN_IF_ERROR(download->Fetch(first_range_bytes));
  return download;
}

std::unique_ptr<ObjectWriter> NewUpload(BucketClient* client, std::string key) {
  return std::make_unique<Upload>(client, std::move(key));
}

absl::Status AbortUpload(BucketClient* client, const std::string& key, const std::string& id) {
  const absl::Status status = client->Call({.action = "s3:AbortMultipartUpload",
                                            .method = "DELETE",
                                            .key = key,
                                            .query = {{"uploadId", id}}},
                                           [](HttpAnswer&) { return absl::OkStatus(); });
  return absl::IsNotFound(status) ? absl::OkStatus() : status;
}

}  // namespace etcdd::objects
