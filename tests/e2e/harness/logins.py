"""Users of a member with authentication, and their logins."""

import api

PASSWORD = "correct-horse-battery-staple"

UserAddRequest = api.message("AuthUserAddRequest")
GrantRoleRequest = api.message("AuthUserGrantRoleRequest")
RoleAddRequest = api.message("AuthRoleAddRequest")
GrantPermissionRequest = api.message("AuthRoleGrantPermissionRequest")
AuthenticateRequest = api.message("AuthenticateRequest")


def log_in(client, user, password=PASSWORD, timeout=20):
    """The metadata by which the user is known from then on."""
    reply = client.Authenticate(AuthenticateRequest(name=user, password=password), timeout=timeout)
    return [("token", reply.token)]


def turn_on(client, *users):
    """Root and the others, who may read and write all that begins with their names."""
    client.UserAdd(UserAddRequest(name="root", password=PASSWORD), timeout=20)
    client.UserGrantRole(GrantRoleRequest(user="root", role="root"), timeout=20)
    for user in users:
        add_user(client, user)
    client.AuthEnable(api.message("AuthEnableRequest")(), timeout=20)


def add_user(client, user, metadata=None):
    client.UserAdd(UserAddRequest(name=user, password=PASSWORD), timeout=20, metadata=metadata)
    client.RoleAdd(RoleAddRequest(name=user), timeout=20, metadata=metadata)
    key = user.encode()
    client.RoleGrantPermission(GrantPermissionRequest(name=user, perm={
        "permType": 2, "key": key, "range_end": api.prefix_end(key)}), timeout=20,
        metadata=metadata)
    client.UserGrantRole(GrantRoleRequest(user=user, role=user), timeout=20, metadata=metadata)
