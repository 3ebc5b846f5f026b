"""What a container of Debian needs to run systemd as its first process."""

# The container's command. systemd needs to write to the container's own control group.
BOOT = """
if ! command -v systemctl; then
  apt-get update -qq
  apt-get install -qq --no-install-recommends systemd
fi
rm -f /usr/sbin/policy-rc.d  # Debian's image forbids packages to start services
systemctl mask systemd-binfmt.service proc-sys-fs-binfmt_misc.automount systemd-sysctl.service
umount --recursive /sys/fs/cgroup
mount -t cgroup2 none /sys/fs/cgroup
exec /lib/systemd/systemd
"""
# For `docker run`.
OPTIONS = ("--cap-add", "SYS_ADMIN", "--security-opt", "apparmor=unconfined", "--cgroupns",
           "private", "--tmpfs", "/run", "--env", "container=docker", "--stop-signal", "SIGRTMIN+3")
