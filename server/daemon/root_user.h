#pragma once

// ETCD_ROOT_PASSWORD: a member turns authentication on before it serves a client.
//
// Confined to the loop.

#include <functional>
#include <string>

namespace etcdd::server {

class LocalMember;
class Users;

// Gives root the password and the role root, and enables authentication, unless it is on already.
// Tries until it is on, then calls `done`; not if the server stops first. Several members may do
// this at once.
void EnableAuthentication(LocalMember* server, Users* users, const std::string& password,
                          const std::function<void()>& done);

}  // namespace etcdd::server
