#include "server/http/health_text.h"

#include "server/base/text/json_string.h"

namespace etcdd::http {

std::string HealthText(std::string_view reason) {
  std::string body = R"({"health":")";
  body += reason.empty() ? "true" : "false";
  body += R"(","reason":)";
  base::AppendJsonString(reason, &body);
  body += '}';
  return body;
}

}  // namespace etcdd::http
