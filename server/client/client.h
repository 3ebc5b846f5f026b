#pragma once

// A blocking client of a cluster, on the gRPC library and its generated stubs. It chooses an
// endpoint that answers, and logs in.
//
//   ETCDD_ASSIGN_OR_RETURN(auto client, Client::Make(options, clock));
//   ETCDD_RETURN_IF_ERROR(client->Call(&etcdserverpb::KV::Stub::Range, request, &response));
//
// Confined to one thread at a time.

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "grpcpp/client_context.h"
#include "grpcpp/support/sync_stream.h"
#include "server/base/api_error.h"
#include "server/base/clock.h"
#include "server/client/channel.h"
#include "server/client/tls.h"

namespace etcdd::client {

struct ClientOptions {
  // "http://host:port" is plain, "https://host:port" is TLS; "host:port" is TLS when
  // `insecure_transport` is off or a file is named. What follows the port is ignored.
  std::vector<std::string> endpoints;
  absl::Duration dial_timeout = absl::Seconds(2);     // TCP and TLS together, for one endpoint
  absl::Duration request_timeout = absl::Seconds(5);  // of one attempt
  bool insecure_transport = true;
  TlsOptions tls;
  std::string user;  // empty: requests carry no token
  std::string password;
  std::string token;        // sent as it is, in place of a login
  std::string server_name;  // what certificates must name; empty: the endpoint's host
  ChannelOptions channel;
  // If nobody answers, the error is that of the endpoint that came nearest to it: a member's own,
  // such as "no leader", before a timeout, and that before a failure to connect.
  bool prefer_nearest_error = false;

  bool IsSecureByDefault() const {
    return !insecure_transport || !tls.cert_file.empty() || !tls.key_file.empty() ||
           !tls.ca_file.empty();
  }
};

// Whether a server has answered a call with exactly this error. It ignores the code, as etcd's
// clients do: etcd's grpc-proxy turns every code into Unknown.
bool IsAnswer(const absl::Status& status, base::ErrorId id);

class Client {
 public:
  // Connects to nobody yet. InvalidArgument: an endpoint that cannot be read, or a TLS file.
  // `clock` must outlive the client.
  static absl::StatusOr<std::unique_ptr<Client>> Make(const ClientOptions& options,
                                                      const base::Clock& clock);

  // Asks the endpoint that answered last, then each other one in the given order. If the old
  // connection is broken, the first one is asked again over a new one. Unavailable and
  // DeadlineExceeded are no answers; if nobody answers, the error is that of the last endpoint,
  // unless the options say otherwise.
  //
  // With a user the client logs in first, unless the cluster has no authentication. It replaces a
  // token that the cluster refuses, once for each call.
  //
  // Requires: the request may be executed twice, even by two servers, without harm.
  //
  // `timeout` replaces that of the options, and may be infinite.
  template <typename Stub, typename Request, typename Response>
  absl::Status Call(grpc::Status (Stub::*method)(grpc::ClientContext*, const Request&, Response*),
                    const Request& request, Response* response,
                    std::optional<absl::Duration> timeout = std::nullopt) {
    const auto run = [&](const Channel& channel, grpc::ClientContext* context) {
      return (Stub(channel.grpc()).*method)(context, request, response);
    };
    return CallAsUser({run, timeout.value_or(options_.request_timeout)});
  }

  // For a request that must not be executed twice. The client looks for an endpoint that takes a
  // connection, but does not send the request again after Unavailable or DeadlineExceeded.
  template <typename Stub, typename Request, typename Response>
  absl::Status CallOnce(grpc::Status (Stub::*method)(grpc::ClientContext*, const Request&,
                                                     Response*),
                        const Request& request, Response* response) {
    bool may_have_run = false;
    const auto run = [&](const Channel& channel, grpc::ClientContext* context) {
      grpc::Status status = (Stub(channel.grpc()).*method)(context, request, response);
      may_have_run = status.error_code() == grpc::StatusCode::UNAVAILABLE ||
                     status.error_code() == grpc::StatusCode::DEADLINE_EXCEEDED;
      return status;
    };
    return CallAsUser({run, options_.request_timeout, &may_have_run});
  }

  // A stream in both directions, such as Watch. `request` is its only message. `take(Response&)`
  // gets each reply and returns whether it wants more; false ends the call with OK. `timeout` is
  // for the whole stream and may be infinite. After the first reply the call is not repeated.
  template <typename Stub, typename Request, typename Response, typename Take>
  absl::Status Stream(std::unique_ptr<grpc::ClientReaderWriter<Request, Response>> (Stub::*method)(
                          grpc::ClientContext*),
                      const Request& request, absl::Duration timeout, Take take) {
    return Converse(method, request, timeout,
                    [&](Response& response, const auto& /*send*/) { return take(response); });
  }

  // As Stream, but `take(Response&, send)` may call `send(const Request&)` for further messages.
  template <typename Stub, typename Request, typename Response, typename Take>
  absl::Status Converse(std::unique_ptr<grpc::ClientReaderWriter<Request, Response>> (
                            Stub::*method)(grpc::ClientContext*),
                        const Request& request, absl::Duration timeout, Take take) {
    bool answered = false;
    const auto run = [&](const Channel& channel, grpc::ClientContext* context) {
      Stub stub(channel.grpc());
      const auto stream = (stub.*method)(context);
      stream->Write(request);  // a failure shows at the end of the stream
      return ReadAll<Response>(*stream, *context, answered, [&](Response& response) {
        return take(response, [&stream](const Request& next) { stream->Write(next); });
      });
    };
    return CallAsUser({run, timeout, &answered});
  }

  // A stream from the server, such as Snapshot. The rest is as for Stream.
  template <typename Stub, typename Request, typename Response, typename Take>
  absl::Status Receive(std::unique_ptr<grpc::ClientReader<Response>> (Stub::*method)(
                           grpc::ClientContext*, const Request&),
                       const Request& request, absl::Duration timeout, Take take) {
    bool answered = false;
    const auto run = [&](const Channel& channel, grpc::ClientContext* context) {
      Stub stub(channel.grpc());
      return ReadAll<Response>(*(stub.*method)(context, request), *context, answered, take);
    };
    return CallAsUser({run, timeout, &answered});
  }

  const ClientOptions& options() const { return options_; }
  // The one that answered last, as it was given.
  const std::string& endpoint() const { return endpoints_[current_].text; }

 private:
  struct Attempt {
    absl::FunctionRef<grpc::Status(const Channel&, grpc::ClientContext*)> run;
    absl::Duration timeout;
    const bool* is_final = nullptr;  // set by `run` when the call must not be made again

    bool MayRepeat() const { return is_final == nullptr || !*is_final; }
  };

  struct Endpoint {
    std::string text;  // as given
    std::string host;
    uint16_t port = 0;
    bool secure = false;
    std::string authority;
  };

  Client(const ClientOptions& options, const base::Clock& clock);

  template <typename Response, typename Reader, typename Take>
  static grpc::Status ReadAll(Reader& stream, grpc::ClientContext& context, bool& answered,
                              Take take) {
    Response response;
    bool wanted = true;
    while (wanted && stream.Read(&response)) {
      answered = true;
      wanted = take(response);
    }
    if (wanted) return stream.Finish();
    context.TryCancel();
    while (stream.Read(&response)) {
    }
    stream.Finish();
    return {};
  }

  static absl::StatusOr<Endpoint> ParseEndpoint(const std::string& text, bool secure_by_default);
  absl::Status CallAsUser(const Attempt& attempt);
  absl::Status LogIn();
  absl::Status CallAnyEndpoint(const Attempt& attempt);
  absl::StatusOr<std::unique_ptr<Channel>> Dial(const Endpoint& endpoint);
  // Drops the channel if the endpoint does not answer.
  absl::Status CallOnChannel(const Attempt& attempt);

  // Fixed after construction.
  const ClientOptions options_;
  const base::Clock& clock_;
  std::vector<Endpoint> endpoints_;             // not empty
  std::unique_ptr<net::TlsClientContext> tls_;  // null when no endpoint is secure

  size_t current_ = 0;                // the endpoint that answered last
  std::unique_ptr<Channel> channel_;  // to it; null when broken
  bool logged_in_ = false;            // or the cluster has no authentication
  std::string token_;                 // empty: none is sent
};

}  // namespace etcdd::client
