#include "server/backup/objects/s3/s3_store.h"

#include <algorithm>
#include <iterator>
#include <map>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/backup/objects/s3/bucket_client.h"
#include "server/backup/objects/s3/documents.h"
#include "server/backup/objects/s3/transfers.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"

namespace etcdd::objects {
namespace {

// Ends the listing of a server that never says that it has ended.
constexpr int kListingPagesMax = 10000;
// A server that does not sort is listed to its end for each call, so a call keeps this many names.
constexpr size_t kUnsortedNamesMax = 10000;

class S3Store final : public ObjectStore {
 public:
  S3Store(S3Settings settings, const StoreOptions& options)
      : client_(std::move(settings), options) {}

  absl::Status Check(Access access) override {
    // No object can have this name, and no listing shows it. Other members use it too, so it may
    // be gone at any time.
    const std::string probe = KeyOf(".probe");
    ETCDD_ASSIGN_OR_RETURN(const bool exists, HasKey(probe));
    if (access == Access::kRead) return absl::OkStatus();
    bool has_versions = false;
    if (exists) {
      // An old probe may have a retired KMS key, so that refusal says nothing about new objects.
      absl::Status read = ReadAndRemoveProbe(probe, &has_versions);
      if (read.ok() || LacksKmsKey(read)) {
        return access == Access::kWriteNow ? CheckWriteBeside(probe, has_versions)
                                           : absl::OkStatus();
      }
      // Not every server names the key as the cause. A new probe settles it.
      if (!absl::IsPermissionDenied(read)) return read;
    }
    absl::Status written = WriteProbe(probe);
    if (absl::IsUnavailable(written)) return written;
    // A locked bucket refuses to overwrite it, if another member was a moment quicker.
    if (!written.ok() && !HasKey(probe).value_or(false)) return written;
    return ReadAndRemoveProbe(probe, &has_versions);
  }

  absl::StatusOr<std::vector<ObjectInfo>> ListFirst(std::string_view prefix, std::string_view after,
                                                    size_t enough) override {
    const std::string key_prefix = KeyOf(prefix);
    // Not every server sorts its keys, or knows start-after.
    std::map<std::string, uint64_t> sizes;
    std::string last_key;
    bool is_sorted = true;
    const auto take = [&](ObjectPage& page) {
      for (const ObjectInfo& object : page.objects) {
        is_sorted &= std::exchange(last_key, object.name) <= object.name;
        if (!object.name.starts_with(key_prefix)) continue;
        const std::string name = object.name.substr(client_.settings().prefix.size());
        if (name > after && CheckName(name).ok()) sizes[name] = object.size;
      }
      while (sizes.size() > std::max(enough, kUnsortedNamesMax))
        sizes.erase(std::prev(sizes.end()));
      if (is_sorted && sizes.size() >= enough) page.next.clear();
    };
    ETCDD_RETURN_IF_ERROR(ListKeys(key_prefix, after.empty() ? "" : KeyOf(after), take));
    std::vector<ObjectInfo> found;
    found.reserve(sizes.size());
    for (const auto& [name, size] : sizes) found.push_back({name, size});
    return found;
  }

  absl::StatusOr<std::unique_ptr<ObjectReader>> NewReader(std::string_view name) override {
    return NewHeadReader(name, kRangeBytes);
  }

  absl::StatusOr<std::unique_ptr<ObjectReader>> NewHeadReader(std::string_view name,
                                                              size_t bytes) override {
    ETCDD_RETURN_IF_ERROR(CheckName(name));
    return NewDownload(&client_, KeyOf(name), std::max<size_t>(bytes, 1));
  }

  absl::StatusOr<std::unique_ptr<ObjectWriter>> NewWriter(std::string_view name) override {
    ETCDD_RETURN_IF_ERROR(CheckName(name));
    return NewUpload(&client_, KeyOf(name));
  }

  absl::Status Delete(std::string_view name) override {
    ETCDD_RETURN_IF_ERROR(CheckName(name));
    return DeleteKey(KeyOf(name));
  }

  absl::Status RemoveAbandoned(absl::Duration age, NameFilter is_own) override {
    const std::string& prefix = client_.settings().prefix;
    const absl::Time limit = client_.clock().Wall() - age;
    // An abort between two pages would take away the upload that the second one begins after.
    std::vector<UploadPage::Upload> abandoned;
    ETCDD_RETURN_IF_ERROR(ForEachPage<UploadPage>(
        "s3:ListBucketMultipartUploads", {{"uploads", ""}, {"prefix", prefix}}, ParseUploadPage,
        [&](UploadPage& page) {
          for (UploadPage::Upload& upload : page.uploads) {
            if (upload.begun <= limit && upload.key.starts_with(prefix) &&
                is_own(std::string_view(upload.key).substr(prefix.size()))) {
              abandoned.push_back(std::move(upload));
            }
          }
        }));
    for (const UploadPage::Upload& upload : abandoned) {
      ETCDD_RETURN_IF_ERROR(AbortUpload(&client_, upload.key, upload.id));
    }
    return absl::OkStatus();
  }

  void Cancel() override { client_.Cancel(); }
  std::string Description() const override { return client_.settings().description; }

 private:
  std::string KeyOf(std::string_view name) const {
    return client_.settings().prefix + std::string(name);
  }

  template <typename Page>
  absl::Status ForEachPage(const char* action, const Query& query,
                           absl::StatusOr<Page> (*parse)(std::string_view),
                           absl::FunctionRef<void(Page&)> take) {
    Query next;
    for (int pages = 0; pages < kListingPagesMax; ++pages) {
      BucketRequest request{.action = action, .method = "GET", .query = query};
      request.query.insert(next.begin(), next.end());
      // S3Proxy refuses it beside a continuation token.
      if (!next.empty()) request.query.erase("start-after");
      ETCDD_RETURN_IF_ERROR(client_.Call(request, [&](HttpAnswer& answer) -> absl::Status {
        ETCDD_ASSIGN_OR_RETURN(Page page, parse(answer.body));
        if (!next.empty() && page.next == next) {
          return absl::UnavailableError("the listing does not advance");
        }
        take(page);  // which may end the listing
        next = page.next;
        return absl::OkStatus();
      }));
      if (next.empty()) return absl::OkStatus();
    }
    return absl::UnavailableError(absl::StrCat("the listing of ", Description(), " has more than ",
                                               kListingPagesMax, " pages"));
  }

  absl::Status ListKeys(const std::string& prefix, const std::string& after,
                        absl::FunctionRef<void(ObjectPage&)> take) {
    Query query = {{"list-type", "2"}, {"prefix", prefix}};
    if (!after.empty()) query["start-after"] = after;
    return ForEachPage<ObjectPage>("s3:ListBucket", query, ParseObjectPage, take);
  }

  absl::StatusOr<bool> HasKey(const std::string& key) {
    bool found = false;
    ETCDD_RETURN_IF_ERROR(ListKeys(key, "", [&](ObjectPage& page) {
      for (const ObjectInfo& object : page.objects) found = found || object.name == key;
    }));
    return found;
  }

  absl::Status WriteProbe(const std::string& key) {
    const auto upload = NewUpload(&client_, key);
    ETCDD_RETURN_IF_ERROR(upload->Append("probe"));
    return upload->Commit();
  }

  // A bucket with versions or locks keeps the probe, which other credentials may have written.
  absl::Status CheckWriteBeside(const std::string& probe, bool has_versions) {
    const std::string beside = KeyOf(".probe-upload");
    // A server that ignores the digest has stored it. One without versions may refuse to overwrite
    // it.
    if (!has_versions && HasKey(beside).value_or(true)) return absl::OkStatus();
    const absl::Status tried = client_.Call({.action = "s3:PutObject",
                                             .method = "PUT",
                                             .key = beside,
                                             .headers = client_.settings().creation_headers,
                                             .body = "probe",
                                             .has_wrong_digest = true},
                                            [](HttpAnswer&) { return absl::OkStatus(); });
    if (!absl::IsPermissionDenied(tried)) return absl::OkStatus();
    // A policy may allow only the names that the backup has always needed.
    return absl::IsPermissionDenied(WriteProbe(probe)) ? tried : absl::OkStatus();
  }

  absl::Status ReadAndRemoveProbe(const std::string& key, bool* has_versions) {
    const absl::Status read = client_.Call({.action = "s3:GetObject",
                                            .method = "GET",
                                            .key = key,
                                            .headers = {{"range", "bytes=0-0"}}},
                                           [has_versions](HttpAnswer& answer) {
                                             *has_versions =
                                                 answer.headers.contains("x-amz-version-id");
                                             return absl::OkStatus();
                                           });
    if (!read.ok())
      return absl::IsNotFound(read) || IsInColdStorage(read) ? absl::OkStatus() : read;
    // Each check would leave a version and a delete marker, which Object Lock keeps.
    if (*has_versions) return absl::OkStatus();
    absl::Status deleted = DeleteKey(key);
    if (deleted.ok() || absl::IsCancelled(deleted)) return deleted;
    ETCDD_LOG(kWarn, "the store did not delete a test object; old backups may not be removed",
              {base::LogField(deleted)});
    return absl::OkStatus();
  }

  absl::Status DeleteKey(const std::string& key) {
    const absl::Status status =
        client_.Call({.action = "s3:DeleteObject", .method = "DELETE", .key = key},
                     [](HttpAnswer&) { return absl::OkStatus(); });
    return absl::IsNotFound(status) ? absl::OkStatus() : status;
  }

  BucketClient client_;
};

}  // namespace

std::unique_ptr<ObjectStore> NewS3Store(S3Settings settings, const StoreOptions& options) {
  return std::make_unique<S3Store>(std::move(settings), options);
}

}  // namespace etcdd::objects
