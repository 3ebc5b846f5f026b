#!/usr/bin/env python3
"""What the chart renders, and what it refuses. No pod runs."""

import base64
import copy
import json
import pathlib
import re
import shlex
import shutil
import subprocess
import tempfile
import unittest

import yaml

import bitnami
import helm
from helm import merged, setting
from manual import page

# An RSA key takes seconds to make.
QUICK = setting("auth.token.signMethod", "ES256")
OUR_IMAGE = {"image": {"registry": "", "repository": "etcdd", "tag": ""}}
AUTO_TLS = {"secureTransport": True, "useAutoTLS": True}
SCRIPT = {"exec": {"command": ["/opt/bitnami/scripts/etcd/healthcheck.sh"]}}


def sample(name):
    return yaml.safe_load((helm.HERE / f"testdata/{name}.yaml").read_text())


def render(*values, **options):
    """Without `live` it lists its Secrets and has no peer secret, like a release of chart 1.0.0."""
    if "live" not in options:
        options.update(live=[bitnami.secret("my-etcd", {})], upgrade=True)
    return helm.render(merged(QUICK, *values), **options)


def upgrade(old, *values):
    return render(*values, live=old.objects + old.hooks, upgrade=True)


def variables(pod):
    return {each["name"]: each.get("value") for each in pod["spec"]["containers"][0]["env"]}


def claim(ordinal, uid="old"):
    return {"apiVersion": "v1", "kind": "PersistentVolumeClaim",
            "metadata": {"name": f"data-my-etcd-{ordinal}", "uid": uid}}


def secrets(rendered):
    return {name: each["data"] for name, each in rendered.all("Secret").items()}


def missing(pod, rendered):
    """The names of the objects that a pod needs, and that this revision lacks."""
    return {name for kind, name, key in helm.references(pod)
            if name not in rendered.all(kind)
            or (key and key not in rendered.all(kind)[name]["data"])}


class ChartTest(unittest.TestCase):
    def assert_refused(self, name, *values, **options):
        with self.subTest(name), self.assertRaisesRegex(helm.Refused, re.escape(name)):
            render(*values, **options)


class ObjectsTest(ChartTest):
    def test_the_defaults(self):
        made = helm.render({}, live=[bitnami.secret("my-etcd", {})], upgrade=True)
        self.assertEqual([(each["kind"], each["metadata"]["name"]) for each in made.objects], [
            ("PodDisruptionBudget", "my-etcd"), ("ServiceAccount", "my-etcd"),
            ("Secret", "my-etcd"), ("Secret", "my-etcd-jwt-token"), ("Secret", "my-etcd-join"),
            ("ConfigMap", "my-etcd-cluster"), ("Service", "my-etcd-headless"),
            ("Service", "my-etcd"), ("StatefulSet", "my-etcd")])
        self.assertEqual(made.forbidden, [])
        self.assertEqual(missing(made.pod, made), set())
        self.assertIn("ETCD_ROOT_PASSWORD", variables(made.pod))
        self.assertEqual(variables(made.pod)["ETCD_AUTO_COMPACTION_RETENTION"], "1h")
        self.assertEqual(made.one("PodDisruptionBudget")["spec"]["maxUnavailable"], 1)
        self.assertIn("podAntiAffinity", made.pod["spec"]["affinity"])
        key = base64.b64decode(secrets(made)["my-etcd-jwt-token"]["jwt-token.pem"])
        self.assertIn(b"RSA PRIVATE KEY", key)

    def test_lint(self):
        render(lint=True)
        render(sample("everything"), lint=True)

    def test_every_option(self):
        made = render(sample("everything"))
        self.assertEqual(made.forbidden, [])
        self.assertEqual(secrets(made), {})
        issued = made.one("Certificate")["spec"]["secretName"]
        self.assertEqual(missing(made.pod, made),
                         {"root", "token", "join", "peers", "s3", "archive", "my-more", issued})
        found = variables(made.pod)
        self.assertEqual(found["ETCD_AUTO_COMPACTION_RETENTION"], "1000000")
        self.assertEqual(found["ETCD_LOG_LEVEL"], "warn")
        self.assertEqual(found["ETCD_BACKUP_URL"], "s3://bucket/etcd?region=eu-1")
        for name in "ETCD_CLIENT_CERT_AUTH", "ETCD_PEER_CLIENT_CERT_AUTH":
            self.assertEqual(found[name], "true")
        container = made.pod["spec"]["containers"][0]
        folders = {mount["mountPath"] for mount in container["volumeMounts"]}
        for name, path in found.items():
            if name.endswith("_FILE"):
                self.assertIn(path.rpartition("/")[0], folders, name)

    def test_the_checks_can_fail(self):
        with self.assertRaisesRegex(AssertionError, "unknown field .*tolerations.*colour"):
            render({"tolerations": [{"colour": "red"}]})
        with self.assertRaisesRegex(AssertionError, "label"):
            render({"podLabels": {"long": "x" * 64}})
        made = render(setting("containerSecurityContext.allowPrivilegeEscalation", True))
        self.assertEqual(len(made.forbidden), 2, made.forbidden)  # the member and the hook

    def test_names(self):
        for release, values, name in (("my-etcd-a", {}, "my-etcd-a"),
                                      ("my", {"nameOverride": "kv"}, "my-kv"),
                                      ("my", {"fullnameOverride": "n" * 52}, "n" * 52)):
            made = render(values, release=release)
            self.assertEqual(set(made.all("Service")), {name, f"{name}-headless"})
        self.assert_refused("fullnameOverride", release="n" * 48)

    def test_the_version_is_the_program_s(self):
        version = re.search(r"project\(etcdd VERSION (\S+)", page.read("CMakeLists.txt"))[1]
        self.assertEqual(render().pod["spec"]["containers"][0]["image"], f"etcdd:{version}")

    def test_selectors_find_the_members_and_not_the_hook(self):
        for component in True, False:
            made = render(sample("everything"), {"componentInSelector": component})
            hook = made.hooks[0]["spec"]["template"]["metadata"]["labels"]
            policy = made.one("NetworkPolicy")["spec"]
            selectors = [each["spec"]["selector"] for each in made.all("Service").values()]
            selectors += [made.one(kind)["spec"]["selector"]["matchLabels"]
                          for kind in ("StatefulSet", "PodDisruptionBudget", "PodMonitor")]
            for selector in [*selectors, policy["podSelector"]["matchLabels"]]:
                self.assertTrue(helm.selects(selector, made.pod["metadata"]["labels"]))
                self.assertFalse(helm.selects(selector, hook))
            clients = policy["ingress"][1]["from"][0]["podSelector"]["matchLabels"]
            self.assertTrue(helm.selects(clients, hook))

    def test_openshift_chooses_the_user(self):
        made = render(apiVersions=["security.openshift.io/v1"])
        self.assertNotIn("1001", json.dumps([made.pod, made.hooks]))
        self.assertEqual(made.forbidden, [])

    def test_monitoring_is_that_of_docker_monitoring(self):
        for name in "alerts.yaml", "grafana-dashboard.json":
            self.assertTrue(
                (helm.CHART / "files" / name).read_text() == page.read(f"docker/monitoring/{name}"),
                f"run: cp docker/monitoring/{name} packaging/helm/etcdd/files/")
        made = render(sample("everything"))
        self.assertEqual(made.all("ConfigMap")["my-etcd-dashboard"]["data"]["etcdd.json"],
                         page.read("docker/monitoring/grafana-dashboard.json"))
        monitor = made.one("ServiceMonitor")["spec"]
        headless = made.all("Service")["my-etcd-headless"]
        self.assertTrue(helm.selects(monitor["selector"]["matchLabels"],
                                     headless["metadata"]["labels"]))
        endpoint, = monitor["endpoints"]
        self.assertIn(endpoint["port"], [port["name"] for port in headless["spec"]["ports"]])
        job = f'job="{endpoint["relabelings"][0]["replacement"]}"'
        rules = made.one("PrometheusRule")["spec"]
        alerts = page.read("docker/monitoring/alerts.yaml").replace('job=~".*etcd.*"', job)
        self.assertEqual(rules["groups"][:-1], yaml.safe_load(alerts)["groups"])
        for rule in rules["groups"][0]["rules"]:
            self.assertIn(job, rule["expr"])
        with tempfile.NamedTemporaryFile("w") as file:
            yaml.safe_dump(rules, file)
            file.flush()
            subprocess.run(["promtool", "check", "rules", file.name], check=True)

    def test_the_values_of_the_manual(self):
        commands = page.parse(page.read("docs/helm.md"))
        files = [yaml.safe_load(command.text) for command in commands if command.is_file]
        self.assertGreater(len(files), 3)
        for values in files:
            render(values.get("etcd", values) if "dependencies" not in values else {})
        own = re.findall(r"(?m)^\| `(\S+\.existingSecret)`", page.read("docs/reference/chart.md"))
        self.assertEqual(len(own), 3)
        render(*(setting(path, "etcd-keys") for path in own), live=None)
        options = [shlex.split(command.text.replace("\\\n", ""), comments=True)
                   for command in commands if command.text.startswith("helm ")]
        self.assertGreater(len(options), 3)
        for words in options:
            pairs = [pair.split("=") for flag, pair in zip(words, words[1:]) if flag == "--set"]
            render(setting("backup.url", "s3://b"),
                   *(setting(path, yaml.safe_load(value)) for path, value in pairs))


class UpgradeTest(ChartTest):
    @classmethod
    def setUpClass(cls):
        cls.three = {"replicaCount": 3}
        cls.old = render(cls.three)

    def test_a_resize_changes_no_pod_and_no_secret(self):
        new = upgrade(self.old, {"replicaCount": 5})
        self.assertEqual(new.pod, self.old.pod)
        self.assertLess(secrets(new).items(), secrets(self.old).items())
        members = new.one("ConfigMap")["data"]["ETCD_INITIAL_CLUSTER"]
        self.assertEqual(members.split(",")[4],
                         "my-etcd-4=http://my-etcd-4.my-etcd-headless.test.svc.cluster.local:2380")
        for event in "pre-upgrade", "pre-rollback":
            hook, = new.hooks_of(event)
            self.assertIn(members, hook["spec"]["template"]["spec"]["containers"][0]["args"])

    def test_helm_template_makes_no_random_secret(self):
        with self.assertRaises(helm.Refused) as refused:
            render(self.three, live=None)
        listed = re.search(r"name them in (.*?)\. ", str(refused.exception))[1]
        named = [setting(path, "mine") for path in listed.split(", ")]
        self.assertEqual(len(named), 3)
        first, again = (render(*named, live=None) for _ in range(2))
        self.assertEqual((secrets(first), first.objects), ({}, again.objects))
        self.assert_refused("auth.peerSecret.existingSecret", *named,
                            setting("auth.peerSecret.enabled", True), live=None)
        without_secrets = render(setting("auth.rbac.create", False),
                                 setting("auth.token.type", "simple"), live=None)
        self.assertEqual(variables(without_secrets.pod)["ALLOW_NONE_AUTHENTICATION"], "yes")

    def test_the_hook_needs_nothing_that_the_upgrade_brings(self):
        old = render(self.three, setting("auth.rbac.create", False))
        new = upgrade(old, self.three, setting("serviceAccount.name", "new"))
        hook, = new.hooks_of("pre-rollback")
        self.assertEqual(missing(hook["spec"]["template"], old), set())

    def test_no_resize_where_the_hook_cannot_reach_the_members(self):
        restore = {"backup": {"url": "s3://b", "restoreIfEmpty": True}}
        for values in (restore, setting("auth.client", AUTO_TLS),
                       setting("preUpgradeJob.enabled", False)):
            self.assert_refused("replicaCount", values, live=self.old.objects)

    def test_the_password_stays_when_a_value_turns_it_off(self):
        new = upgrade(self.old, self.three, setting("auth.rbac.create", False))
        self.assertIn("my-etcd-join", secrets(new))
        self.assertIn("ETCDCTL_USER", variables(new.hooks[0]["spec"]["template"]))

    def test_no_revision_lists_a_secret_that_operators_edit(self):
        first = render(live=[])
        created = first.hooks_of("pre-install")
        self.assertEqual([each["metadata"]["name"] for each in created],
                         ["my-etcd", "my-etcd-peer-secret"])
        second = render(live=first.objects + created, upgrade=True)
        self.assertEqual([*secrets(first), *secrets(second)], ["my-etcd-jwt-token"] * 2)
        self.assertEqual([each["kind"] for each in first.hooks_of("pre-rollback") + second.hooks],
                         ["Job"] * 2)
        # A hook would replace it. Helm refuses to list it.
        self.assertIn("my-etcd", secrets(render(live=[bitnami.secret("my-etcd", {"a": "b"})])))

    def test_only_a_new_cluster_gets_the_peer_secret(self):
        first = render(live=[])
        kept = [*first.hooks_of("pre-install"), claim(0)]
        for case, made, gets in (
                ("install", first, True), ("its upgrade", upgrade(first), True),
                ("install on its volumes", render(live=kept), True),
                ("asked for", render(setting("auth.peerSecret.existingSecret", "s")), True),
                ("plain", self.old, False), ("plain upgrade", upgrade(self.old), False),
                ("install on plain volumes", render(self.three, live=[claim(2)]), False),
                ("orphaned pods", render(live=[], upgrade=True), False),
                ("for template", render(setting("auth.join.existingSecret", "s"), live=[]), False)):
            found = variables(made.pod)
            self.assertEqual("ETCD_PEER_TLS_SECRET_FILE" in found, gets, case)
            self.assertEqual("https" in found["ETCD_INITIAL_ADVERTISE_PEER_URLS"], gets, case)
            self.assertEqual("Any pod can" not in made.texts["etcdd/templates/NOTES.txt"], gets)
        on, off = (setting("auth.peerSecret.enabled", value) for value in (True, False))
        self.assert_refused("auth.peerSecret", on, live=self.old.objects)
        self.assert_refused("auth.peerSecret", off, live=first.objects)
        self.assert_refused("refuse each other", on,
                            live=render(setting("auth.peer", AUTO_TLS)).objects)
        self.assert_refused("the volumes exist", on, live=[claim(0)])
        self.assert_refused("members have a peer secret", live=first.objects)
        self.assert_refused("not both", on, sample("everything"))

    def test_a_rolling_update_has_a_partition(self):
        for given, expected in (({}, {"partition": 0}), ({"type": "OnDelete"}, None),
                                ({"rollingUpdate": {"partition": 2}}, {"partition": 2})):
            spec = render({"updateStrategy": given}).one("StatefulSet")["spec"]
            self.assertEqual(spec["updateStrategy"].get("rollingUpdate"), expected)

    def test_a_release_that_began_with_chart_1_0_0_keeps_the_default_strategy(self):
        name = "etcdd/default-update-strategy"
        first = copy.deepcopy(self.old)
        del first.one("StatefulSet")["spec"]["updateStrategy"]["rollingUpdate"]
        marked = copy.deepcopy(self.old)  # it has the partition that Kubernetes sets
        marked.one("StatefulSet")["metadata"]["annotations"] = {name: "true"}
        partition = setting("updateStrategy.rollingUpdate.partition", 0)
        for old, values, omits in ((first, {}, True), (marked, {}, True),
                                   (marked, partition, False), (self.old, {}, False)):
            new = upgrade(old, self.three, values).one("StatefulSet")
            self.assertEqual("updateStrategy" not in new["spec"], omits)
            self.assertEqual(new["metadata"].get("annotations", {}).get(name),
                             "true" if omits else None)
        on_delete = setting("updateStrategy.type", "OnDelete")
        self.assert_refused("updateStrategy.type", self.three, on_delete, live=marked.objects)
        upgrade(self.old, self.three, on_delete)

    def test_it_waits_only_for_young_pods(self):
        for ready, available, waits in (3, 0, True), (2, 1, True), (3, 2, False), (0, 0, False):
            old = copy.deepcopy(self.old)
            old.one("StatefulSet")["status"] = {"readyReplicas": ready,
                                                "availableReplicas": available}
            new = upgrade(old, self.three)
            self.assertEqual((len(new.hooks_of("pre-upgrade")), new.forbidden), (1 + waits, []))

    def test_no_resize_that_kubernetes_would_refuse_afterwards(self):
        for name, value in (("persistence.size", "20Gi"), ("persistence.storageClass", "fast"),
                            ("persistence.enabled", False), ("componentInSelector", False)):
            self.assert_refused(name.split(".")[0], setting(name, value), live=self.old.objects)
        upgrade(self.old, setting("persistence.size", "8192Mi"))
        upgrade(render(sample("everything")), sample("everything"), self.three)

    def test_a_restore(self):
        backup = merged(self.three, setting("backup.url", "s3://b"))
        restoring = render(backup, {"backup": {"restoreIfEmpty": True, "restoreTimeline": "a1"}},
                           live=[*self.old.objects, claim(4)])
        self.assertLess({("ETCD_BACKUP_RESTORE_IF_EMPTY", "true"),
                         ("ETCD_BACKUP_RESTORE_TIMELINE", "a1")},
                        restoring.one("ConfigMap")["data"].items())
        rehearsal = render(backup, {"backup": {"restoreIfEmpty": True, "readOnly": True}})
        self.assertEqual(variables(rehearsal.pod)["ETCD_BACKUP_READ_ONLY"], "true")
        self.assert_refused("backup.readOnly", backup, setting("backup.readOnly", True))
        password = self.old.all("Secret")["my-etcd"]
        restored = render(backup, live=[*restoring.objects, password])
        self.assertEqual(restored.pod, restoring.pod)
        self.assert_refused("kubectl delete pvc data-my-etcd-4", {"replicaCount": 5},
                            live=[*restored.objects, claim(4)])
        render({"replicaCount": 5}, live=[*restored.objects, password, claim(4, "new")])

    def test_a_restore_to_a_time(self):
        time = "2026-12-26T10:15:00.25+01:00"
        values = {"backup": {"url": "s3://b", "restoreIfEmpty": True, "restoreTime": time}}
        for name in "", "a1":
            data = render(values, setting("backup.restoreTimeline", name)).one("ConfigMap")["data"]
            self.assertEqual(data["ETCD_BACKUP_RESTORE_TIMELINE"], f"{name}@{time}")
        self.assert_refused("backup.restoreTime", values, setting("backup.restoreIfEmpty", False))
        for bad in "-10m", "2026-12-26T10:15:00", "2026-26-12T10:15:00Z":
            self.assert_refused("backup.restoreTime", values, setting("backup.restoreTime", bad))

    def test_what_the_cluster_would_not_survive(self):
        for name, value in (("auth.rbac.rootPassword", "another"), ("containerPorts.peer", 2390),
                            ("clusterDomain", "example.com")):
            self.assert_refused(name, self.three, setting(name, value), live=self.old.objects)
        self.assert_refused("auth.peer.secureTransport", self.three,
                            setting("auth.peer", AUTO_TLS), live=self.old.objects)
        own = render(setting("auth.rbac.existingSecret", "mine"))
        self.assert_refused("auth.rbac.existingSecret", live=own.objects)


class BitnamiTest(ChartTest):
    def assert_takes_over(self, old, new):
        self.assertEqual(
            helm.changed_immutable_fields(old.one("StatefulSet"), new.one("StatefulSet")), [])
        for name in old.all("Service"):
            selector = new.all("Service")[name]["spec"]["selector"]
            self.assertTrue(helm.selects(selector, old.pod["metadata"]["labels"]))
        for name in "ETCD_NAME", "ETCD_DATA_DIR", "ETCD_INITIAL_ADVERTISE_PEER_URLS":
            self.assertEqual(variables(new.pod)[name], variables(old.pod)[name])
        self.assertEqual(new.one("ConfigMap")["data"]["ETCD_INITIAL_CLUSTER"],
                         variables(old.pod)["ETCD_INITIAL_CLUSTER"])
        hook, = new.hooks_of("pre-upgrade")
        self.assertEqual(missing(hook["spec"]["template"], old), set())

    def test_a_release_with_either_selector(self):
        for chart in 8, 12:
            old = bitnami.release("my", chart)
            new = upgrade(old, {"replicaCount": 3})
            self.assert_takes_over(old, new)
            self.assertLessEqual(secrets(old).items(), secrets(new).items())
        # Without `lookup`, a value must tell.
        old = bitnami.release("my", 8)
        self.assertEqual(helm.changed_immutable_fields(
            old.one("StatefulSet"), render().one("StatefulSet")), ["selector"])
        self.assert_takes_over(old, render({"replicaCount": 3, "componentInSelector": False}))

    def as_dependency(self, defaults, values, old):
        """Renders a chart that has this one in the place of Bitnami's."""
        with tempfile.TemporaryDirectory() as scratch:
            parent = pathlib.Path(scratch)
            shutil.copytree(helm.CHART, parent / "charts/etcdd", symlinks=True)
            described, = (command.text for command in page.parse(page.read("docs/helm.md"))
                          if command.text.startswith("dependencies:"))
            (parent / "Chart.yaml").write_text(
                "apiVersion: v2\nname: parent\nversion: 1.0.0\n" + described)
            (parent / "values.yaml").write_text(json.dumps({"etcd": defaults}))
            return helm.render({"etcd": values}, chart=parent, live=old.objects, upgrade=True)

    def test_the_values_of_other_charts(self):
        for parent, chart, size, retention in (("milvus", 8, "10Gi", "1000"),
                                               ("apisix", 12, "8Gi", "1h"),
                                               ("mayastor", 8, "2Gi", "100")):
            with self.subTest(parent):
                old = bitnami.release("my", chart, password=False, size=size)
                new = self.as_dependency(sample(parent), OUR_IMAGE, old)
                self.assert_takes_over(old, new)
                self.assertNotIn("ETCD_ROOT_PASSWORD", variables(new.pod))
                self.assertEqual(variables(new.pod)["ETCD_AUTO_COMPACTION_RETENTION"], retention)
                self.assertEqual(new.pod["spec"]["securityContext"]["runAsUser"], 1001)
                if "image" in sample(parent):
                    self.assert_refused("image.repository", sample(parent))

    def test_a_release_that_is_not_ready_for_it(self):
        old = bitnami.release("my", 8)
        stop = {"preStop": {"exec": {"command": ["/opt/bitnami/scripts/etcd/prestop.sh"]}}}
        for reason, change in (
                ("removeMemberOnContainerTermination", lambda live: live["spec"]["template"][
                    "spec"]["containers"][0].update(lifecycle=stop)),
                ("in a rollout", lambda live: live.update(
                    status={"currentRevision": "a", "updateRevision": "b"})),
                ("--cascade=orphan", lambda live: live["spec"].update(
                    podManagementPolicy="OrderedReady")),
                ("replicaCount: keep it at 5", lambda live: live["spec"].update(replicas=5))):
            changed = copy.deepcopy(old)
            change(changed.one("StatefulSet"))
            self.assert_refused(reason, {"replicaCount": 3}, live=changed.objects)


class RefusalsTest(ChartTest):
    def test_what_is_not_supported(self):
        for name, value in {
                "disasterRecovery.enabled": True, "startFromSnapshot.enabled": True,
                "defrag.enabled": True, "diagnosticMode.enabled": True,
                "removeMemberOnContainerTermination": True, "configuration": "name: x",
                "existingConfigmap": "mine", "command": ["sh"], "args": ["-x"], "maxProcs": 2,
                "resourcesPreset": "micro", "podManagementPolicy": "OrderedReady",
                "namespaceOverride": "other", "service.nodePorts.peer": 31380,
                "customReadinessProbe": SCRIPT, "lifecycleHooks": {"preStop": SCRIPT},
                "backup.restoreIfEmpty": True, "auth.token.signMethod": "HS256",
                "metrics.prometheusRule.enabled": True, "replicaCount": 0}.items():
            self.assert_refused(name, setting(name, value))
            self.assertIn(f"`{name}`",
                          page.read("docs/helm.md") + page.read("docs/reference/chart.md"))
        for name in ("ETCD_INITIAL_CLUSTER_STATE", "ETCD_ROOT_PASSWORD", "ETCD_CFG_NAME",
                     "ETCD_FORCE_NEW_CLUSTER"):
            self.assert_refused(name, {"extraEnvVars": [{"name": name, "value": "x"}]})
        self.assert_refused("autoCompactionRetention", {"autoCompactionMode": "revision"})
        self.assert_refused("pdb.minAvailable", {"pdb": {"minAvailable": 2, "maxUnavailable": 1}})
        self.assert_refused("backup.url", {"backup": {"url": "s3://b", "existingClaim": "c"}})
        self.assert_refused("replicas", {"replicas": 3})

    def test_their_defaults_pass(self):
        off = {"enabled": False, "cronjob": {"schedule": "0 0 * * *"}}
        render({"disasterRecovery": off, "startFromSnapshot": off, "defrag": off, "command": [],
                "configuration": "", "maxProcs": "", "resourcesPreset": "none",
                "podManagementPolicy": "Parallel", "initialClusterState": "existing"})

    def test_security_is_never_silently_off(self):
        off = setting("auth.rbac.create", False)
        for name, value in (("auth.rbac.rootPassword", "x"), ("auth.rbac.existingSecret", "x"),
                            ("auth.rbac.allowNoneAuthentication", False)):
            self.assert_refused(name, off, setting(name, value))
        self.assert_refused("creat", setting("auth.rbac.creat", True))
        self.assert_refused("/auth/rbac/create", setting("auth.rbac.create", "true"))
        for port in "client", "peer":
            for name in (f"auth.{port}.enableAuthentication", f"auth.{port}.secureTransport",
                         f"{port}.secureTransport"):
                self.assert_refused(name, setting(name, True))
            self.assert_refused(f"auth.{port}.enableAuthentication",
                                setting(f"auth.{port}", {**AUTO_TLS, "enableAuthentication": True}))
        self.assertIn("ETCD_ROOT_PASSWORD",
                      variables(render(off, setting("auth.rbac.enabled", True)).pod))

    def test_a_join_secret_wherever_the_server_needs_one(self):
        off = setting("auth.rbac.create", False)
        checked = {"secureTransport": True, "existingSecret": "s", "enableAuthentication": True}
        for values, needed in (({}, True), (off, False), (setting("auth.peer", checked), False),
                               (merged(off, setting("auth.peer", AUTO_TLS)), True)):
            self.assertEqual("ETCD_JOIN_SECRET_FILE" in variables(render(values).pod), needed)


if __name__ == "__main__":
    unittest.main()
