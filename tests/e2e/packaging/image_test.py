#!/usr/bin/env python3
"""The image in the place of etcd's: command lines, manifests and Compose files that were written
for etcd work when only the image's name is changed."""

import json
import os
import tempfile
import unittest
import uuid

import backup_case
import certificates
import image
import member
import tarball

# Of docker/Dockerfile; what a registry would store is less.
_MAX_BYTES = 150_000_000


class ImageTest(backup_case.BackupTest):
    @classmethod
    def setUpClass(cls):
        cls.name = "etcdd-test-" + uuid.uuid4().hex[:8]
        cls.addClassCleanup(image.remove, cls.name)
        image.build(cls.name)

    def container(self, *command, options=()):
        """Starts a container; returns its name."""
        name = "etcdd-test-" + uuid.uuid4().hex[:8]
        self.addCleanup(image.run, "docker", "rm", "--force", "--volumes", name)
        image.run("docker", "run", "--detach", "--name", name, *options, self.name, *command)
        return name

    def in_container(self, name, *command):
        return image.run("docker", "exec", name, *command)

    def await_healthy(self, name):
        self.until(f"{name} is healthy", lambda: image.run(
            "docker", "inspect", "--format", "{{.State.Health.Status}}", name) == "healthy")

    def put_and_get(self, name, *flags):
        self.assertEqual(self.in_container(name, "etcdctl", *flags, "put", "k", "v"), "OK")
        self.assertEqual(self.in_container(name, "etcdctl", *flags, "get", "k"), "k\nv")

    def test_what_the_image_says_of_itself(self):
        facts = json.loads(image.run("docker", "inspect", self.name))[0]
        self.assertLess(facts["Size"], _MAX_BYTES)
        self.assertIsNone(facts["Config"]["Entrypoint"])
        self.assertEqual(facts["Config"]["User"], "")
        self.assertEqual(sorted(facts["Config"]["ExposedPorts"]), ["2379/tcp", "2380/tcp"])
        self.assertEqual(facts["Config"]["Labels"]["org.opencontainers.image.title"], "etcdd")

    def test_the_binaries_are_those_of_the_tarball(self):
        names = "etcd", "etcdd", "etcdctl", "etcddutl", "etcdutl"
        inside = image.run("docker", "run", "--rm", "--workdir=/usr/local/bin", self.name,
                           "sha256sum", *names)
        self.assertEqual(inside, image.run("sha256sum", *names, cwd=tarball.unpack(self.path(""))))

    def test_the_server_can_be_copied_into_another_image(self):
        copy = f"{self.name}-copy"
        self.addCleanup(image.remove, copy)
        image.run("docker", "build", "--tag", copy, "-", input=(
            f"FROM {image.base()}\nCOPY --from={self.name} /usr/local/bin/etcd /etcd\n"))
        self.assertIn("etcdd Version",
                      image.run("docker", "run", "--rm", copy, "/etcd", "--version"))

    def test_kubespray_runs_it_and_takes_each_tool_with_docker_cp(self):
        name = self.container("/usr/local/bin/etcd", options=[
            "--memory=512M", "--env=ETCD_DATA_DIR=/var/lib/etcd", "--env=ETCD_PROXY=off",
            "--env=ETCD_TAKE_OVER_ETCD_DATA=True"])
        for tool, word in (("local/bin/etcd", "--version"), ("local/bin/etcdd", "--version"),
                           ("local/bin/etcdutl", "version"), ("local/bin/etcddutl", "version"),
                           ("local/bin/etcdctl", "version"), ("bin/etcdctl", "version")):
            with tempfile.TemporaryDirectory() as alone:
                image.run("docker", "cp", f"{name}:/usr/{tool}", alone)
                self.assertIn("ersion: 3.7", image.run(f"{alone}/{os.path.basename(tool)}", word))
        self.await_healthy(name)
        self.put_and_get(name)

    def test_it_has_what_backups_to_s3_need(self):
        # No program links libcurl, so a start does not show what is missing.
        found = image.run("docker", "run", "--rm", self.name, "sh", "-c",
                          "test -s /etc/ssl/certs/ca-certificates.crt && "
                          "ldd /usr/lib/*/libcurl.so.4")
        self.assertNotIn("not found", found)

    def test_libcurl_has_a_supported_openssl_too(self):
        self.assertIn("Library: OpenSSL 3.5.",
                      image.run("docker", "run", "--rm", self.name, "openssl", "version"))
        image.run("docker", "run", "--rm", self.name, "openssl", "list", "-provider", "legacy",
                  "-providers")

    def test_without_a_command_it_is_a_member_for_others(self):
        name = self.container(options=["--publish", "127.0.0.1::2379"])
        self.await_healthy(name)
        port = image.run("docker", "port", name, "2379").rsplit(":", 1)[1]
        self.assertEqual(self.etcdctl("put", "k", "v", endpoint=f"127.0.0.1:{port}"), "OK\n")
        self.put_and_get(name)
        user_and_data = self.in_container(name, "sh", "-c", "id -u; ls /var/lib/etcd")
        self.assertEqual(user_and_data, "0\nmember")
        saved = "etcdctl snapshot save /tmp/b >/dev/null 2>&1 && etcdutl snapshot status /tmp/b"
        self.assertIn(", 3, 1, ", self.in_container(name, "sh", "-c", saved))

    def assert_start_refused(self, text, *options):
        name = self.container(options=options)
        self.assertNotEqual(image.run("docker", "wait", name, timeout=member.PATIENCE_SECONDS), "0")
        self.assertIn(text, image.run("sh", "-c", f"docker logs {name} 2>&1"))

    def test_bitnami_s_settings_that_would_not_count_are_refused(self):
        for setting in ("ETCD_START_FROM_SNAPSHOT=yes", "ETCD_DISASTER_RECOVERY=True",
                        "ETCD_ON_K8S=1", "ETCD_CFG_CLIENT_CERT_AUTH=true", "ETCD_CONF_FILE=/c",
                        "ETCD_CLIENT_CERT_AUTH_FILE=/c", "ALLOW_NONE_AUTHENTICATION=no",
                        "ETCD_ROOT_PASSWORD_FILE=/dev/null", "ETCD_ROOT_PASSWORD_FILE=/missing"):
            self.assert_start_refused(setting.split("=")[0], "--env", setting)
        self.assert_start_refused("etcd.yaml", "--volume=/opt/bitnami/etcd/conf/etcd.yaml")
        self.assert_start_refused("ALLOW_NONE_AUTHENTICATION=yes", "--volume=/bitnami/etcd")

    def assert_needs_password(self, name):
        self.put_and_get(name, "--user=root:secret")
        with self.assertRaisesRegex(AssertionError, "user name is empty"):
            self.in_container(name, "etcdctl", "get", "k")

    def test_compose_file_for_bitnami_with_passwords(self):
        """One member alone with a file, and three with the variable and harmless defaults."""
        project = "etcdd-test-" + uuid.uuid4().hex[:8]
        three = ["etcd1", "etcd2", "etcd3"]
        with open(self.path("password"), "w", encoding="ascii") as file:
            file.write("secret\n")
        services = {"alone": {
            "image": self.name, "environment": ["ETCD_ROOT_PASSWORD_FILE=/run/password"],
            "volumes": ["alone:/bitnami/etcd", f"{self.path('password')}:/run/password:ro"]}}
        for name in three:
            services[name] = {"image": self.name, "volumes": [f"{name}:/bitnami/etcd"]}
            services[name]["environment"] = [
                "ETCD_ROOT_PASSWORD=secret", "ALLOW_NONE_AUTHENTICATION=no", "BITNAMI_DEBUG=true",
                "ETCD_ON_K8S=no", "ETCD_START_FROM_SNAPSHOT=no", "ETCD_SNAPSHOTS_DIR=/snapshots",
                f"ETCD_NAME={name}", f"ETCD_INITIAL_ADVERTISE_PEER_URLS=http://{name}:2380",
                "ETCD_LISTEN_PEER_URLS=http://0.0.0.0:2380", "ETCD_INITIAL_CLUSTER_STATE=new",
                f"ETCD_ADVERTISE_CLIENT_URLS=http://{name}:2379", "ETCD_INITIAL_CLUSTER_TOKEN=t",
                "ETCD_INITIAL_CLUSTER=" + ",".join(f"{n}=http://{n}:2380" for n in three)]
        with open(self.path("compose.yaml"), "w", encoding="ascii") as file:
            json.dump({"services": services, "volumes": {name: {} for name in services}}, file)
        compose = [*image.compose_command(), "--project-name", project, "--file", file.name]
        try:
            image.run(*compose, "up", "--detach")
            for name in image.run(*compose, "ps", "--quiet").split():
                self.await_healthy(name)
                self.assert_needs_password(name)
                self.assertEqual(self.in_container(name, "ls", "/bitnami/etcd/data"), "member")
        finally:
            image.run(*compose, "down", "--volumes", "--timeout", "0")

    def test_other_users_and_root_without_capabilities(self):
        for name in [self.container(options=[option])
                     for option in ("--user=1001", "--cap-drop=ALL")]:
            self.await_healthy(name)

    def test_proxies_are_healthy(self):
        for name in (self.container("etcd", "gateway", "start"),
                     self.container("etcd", "grpc-proxy", "start", "--listen-addr=0.0.0.0:2379")):
            self.await_healthy(name)

    def test_command_line_of_milvus(self):
        name = self.container(
            "etcd", "-advertise-client-urls=http://127.0.0.1:2379", "-listen-client-urls",
            "http://0.0.0.0:2379", "--data-dir", "/etcd",
            options=["--env=ETCD_AUTO_COMPACTION_MODE=revision", "--env=ETCD_SNAPSHOT_COUNT=50000",
                     "--env=ETCD_AUTO_COMPACTION_RETENTION=1000"])
        self.await_healthy(name)
        self.in_container(name, "etcdctl", "endpoint", "health")

    @unittest.skipUnless(member.installed("etcd"), "etcd is not installed")
    def test_a_volume_with_etcd_s_data(self):
        stock = self.stock().start()
        self.client(stock).put(b"from", b"etcd")
        stock.terminate()
        volume = ["--volume", f"{stock.data_dir}:/var/lib/etcd"]
        with self.assertRaisesRegex(AssertionError, "take-over-etcd-data"):
            image.run("docker", "run", "--rm", *volume, self.name)
        name = self.container(options=[*volume, "--env=ETCD_TAKE_OVER_ETCD_DATA=true"])
        self.await_healthy(name)
        self.assertEqual(self.in_container(name, "etcdctl", "get", "from"), "from\netcd")

    def test_a_volume_of_etcd_s_image_without_a_data_directory_setting(self):
        stock = self.stock().start()
        self.client(stock).put(b"from", b"etcd")
        stock.terminate()
        options = ["--volume", f"{stock.data_dir}:/var/lib/etcd/node1.etcd",
                   "--env=ETCD_TAKE_OVER_ETCD_DATA=true"]
        self.assert_start_refused("node1.etcd", *options)
        name = self.container(options=[*options, "--env=ETCD_NAME=node1"])
        self.await_healthy(name)
        self.assertEqual(self.in_container(name, "etcdctl", "get", "from"), "from\netcd")

    def test_command_line_of_etcd_s_container_guide(self):
        name = self.container(
            "/usr/local/bin/etcd", "--data-dir=/etcd-data", "--name", "node1",
            "--initial-advertise-peer-urls", "http://127.0.0.1:2380",
            "--listen-peer-urls", "http://0.0.0.0:2380",
            "--advertise-client-urls", "http://127.0.0.1:2379",
            "--listen-client-urls", "http://0.0.0.0:2379",
            "--initial-cluster", "node1=http://127.0.0.1:2380", options=["--volume", "/etcd-data"])
        self.await_healthy(name)
        self.put_and_get(name)
        self.assertEqual(self.in_container(name, "ls", "/etcd-data"), "member")

    def test_static_pod_of_kubeadm(self):
        """Certificates and data of the host, as root; probes on a port of their own."""
        with tempfile.TemporaryDirectory(prefix="etcdd-pki-") as scratch:
            authority = certificates.Authority(scratch)
            pair = [f"/pki/{os.path.basename(path)}" for path in authority.issue("server")]
            name = self.container(
                "etcd", "--advertise-client-urls=https://127.0.0.1:2379",
                f"--cert-file={pair[0]}", "--client-cert-auth=true", "--data-dir=/var/lib/etcd",
                "--initial-advertise-peer-urls=https://127.0.0.1:2380",
                "--initial-cluster=node=https://127.0.0.1:2380", f"--key-file={pair[1]}",
                "--listen-client-urls=https://127.0.0.1:2379",
                "--listen-metrics-urls=http://127.0.0.1:2381",
                "--listen-peer-urls=https://127.0.0.1:2380", "--name=node",
                f"--peer-cert-file={pair[0]}", "--peer-client-cert-auth=true",
                f"--peer-key-file={pair[1]}", "--peer-trusted-ca-file=/pki/ca.crt",
                "--snapshot-count=10000", "--trusted-ca-file=/pki/ca.crt",
                "--experimental-initial-corrupt-check=true",
                "--experimental-watch-progress-notify-interval=5s",
                options=["--volume", f"{authority.folder}:/pki:ro"])
            self.await_healthy(name)
            self.put_and_get(name, "--cacert=/pki/ca.crt", f"--cert={pair[0]}", f"--key={pair[1]}")

    def test_pods_of_an_operator(self):
        """Members that find each other by the names of their pods, and the operator's probe."""
        network = "etcdd-test-" + uuid.uuid4().hex[:8]
        image.run("docker", "network", "create", "--internal", network)
        self.addCleanup(image.run, "docker", "network", "rm", network)
        hosts = ["example-0", "example-1", "example-2"]
        cluster = ",".join(f"{host}=http://{host}.example:2380" for host in hosts)
        names = [self.container(
            "/usr/local/bin/etcd", "--data-dir=/var/etcd/data", f"--name={host}",
            f"--initial-advertise-peer-urls=http://{host}.example:2380",
            "--listen-peer-urls=http://0.0.0.0:2380", "--listen-client-urls=http://0.0.0.0:2379",
            f"--advertise-client-urls=http://{host}.example:2379", f"--initial-cluster={cluster}",
            "--initial-cluster-state=new", "--initial-cluster-token=example",
            options=["--network", network, "--network-alias", f"{host}.example"]) for host in hosts]
        for name in names:
            self.await_healthy(name)
            self.in_container(name, "/bin/sh", "-ec", "ETCDCTL_API=3 etcdctl endpoint status")
        self.put_and_get(names[0])
        health = self.in_container(names[2], "sh", "-c", "etcdctl endpoint health --cluster 2>&1")
        self.assertEqual(health.count("is healthy"), 3, health)

    def test_compose_files_written_for_other_images(self):
        """Settings by variables alone, with etcd's own command and with none, as for Bitnami's."""
        project = "etcdd-test-" + uuid.uuid4().hex[:8]
        services = {
            "etcd": {"image": self.name, "command": "etcd", "environment": {
                "ETCD_NAME": "etcd", "ETCD_DATA_DIR": "/etcd-data",
                "ETCD_ADVERTISE_CLIENT_URLS": "http://etcd:2379",
                "ETCD_LISTEN_CLIENT_URLS": "http://0.0.0.0:2379"}, "volumes": ["a:/etcd-data"]},
            "bitnami": {"image": self.name, "environment": [
                "ALLOW_NONE_AUTHENTICATION=yes", "ETCD_ADVERTISE_CLIENT_URLS=http://bitnami:2379"],
                "volumes": ["b:/bitnami/etcd"]}}
        with tempfile.NamedTemporaryFile("w", suffix=".yaml") as file:
            json.dump({"version": "3", "services": services, "volumes": {"a": {}, "b": {}}}, file)
            file.flush()
            compose = [*image.compose_command(), "--project-name", project, "--file", file.name]
            try:
                image.run(*compose, "up", "--detach")
                for service, other in (("etcd", "bitnami"), ("bitnami", "etcd")):
                    name = image.run(*compose, "ps", "--quiet", service)
                    self.await_healthy(name)
                    self.in_container(name, "etcdctl", "put", "from", service)
                    # From one container to the other, by the service's name.
                    self.until("the other one answers", lambda: "healthy" in image.run(
                        "docker", "exec", name, "sh", "-c",
                        f"etcdctl --endpoints=http://{other}:2379 endpoint health 2>&1 || true"))
                image.run(*compose, "rm", "--force", "--stop")
                image.run(*compose, "up", "--detach")  # new containers with the same volumes
                for service in services:
                    name = image.run(*compose, "ps", "--quiet", service)
                    self.await_healthy(name)
                    self.assertEqual(self.in_container(name, "etcdctl", "get", "from"),
                                     f"from\n{service}")
            finally:
                image.run(*compose, "down", "--volumes", "--timeout", "0")


if __name__ == "__main__":
    image.main()
