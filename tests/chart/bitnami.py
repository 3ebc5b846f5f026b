"""A release with the names, labels, volumes and Secrets of Bitnami's chart. Its pods run etcd
itself: the tests have neither Bitnami's image nor its scripts."""

import base64
import subprocess

import helm

PASSWORD = "set-at-bitnami"
_TOKEN_FOLDER = "/opt/bitnami/etcd/certs/token"


def secret(name, data):
    return {"apiVersion": "v1", "kind": "Secret",
            "metadata": {"name": name},
            "data": {key: base64.b64encode(text.encode()).decode() for key, text in data.items()}}


def release(name, chart=12, password=True, size="8Gi", image="bitnami/etcd", etcd="/etcd",
            namespace=helm.NAMESPACE):
    """Three members. `chart` is the major version, and `etcd` the program's path on the host."""
    full = f"{name}-etcd"
    domain = f"{full}-headless.{namespace}.svc.cluster.local"
    labels = {"app.kubernetes.io/name": "etcd", "app.kubernetes.io/instance": name}
    if chart >= 9:
        labels["app.kubernetes.io/component"] = "etcd"
    variables = {
        "ETCD_NAME": "$(MY_POD_NAME)", "ETCD_DATA_DIR": "/bitnami/etcd/data",
        "ETCD_AUTH_TOKEN": f"jwt,priv-key={_TOKEN_FOLDER}/jwt-token.pem,sign-method=RS256,ttl=10m",
        "ETCD_LISTEN_CLIENT_URLS": "http://0.0.0.0:2379",
        "ETCD_LISTEN_PEER_URLS": "http://0.0.0.0:2380",
        "ETCD_ADVERTISE_CLIENT_URLS": f"http://$(MY_POD_NAME).{domain}:2379,"
                                      f"http://{full}.{namespace}.svc.cluster.local:2379",
        "ETCD_INITIAL_ADVERTISE_PEER_URLS": f"http://$(MY_POD_NAME).{domain}:2380",
        "ETCD_INITIAL_CLUSTER_TOKEN": "etcd-cluster-k8s",
        "ETCD_INITIAL_CLUSTER": ",".join(f"{full}-{n}=http://{full}-{n}.{domain}:2380"
                                         for n in range(3))}
    env = [{"name": "MY_POD_NAME", "valueFrom": {"fieldRef": {"fieldPath": "metadata.name"}}},
           *({"name": key, "value": value} for key, value in variables.items())]
    key = subprocess.check_output(["openssl", "genrsa", "-traditional", "2048"], text=True)
    secrets = [secret(f"{full}-jwt-token", {"jwt-token.pem": key})]
    if password:
        secrets.append(secret(full, {"etcd-root-password": PASSWORD}))
        env.append({"name": "ETCD_ROOT_PASSWORD", "valueFrom": {
            "secretKeyRef": {"name": full, "key": "etcd-root-password"}}})
    pod = {
        "securityContext": {"fsGroup": 1001}, "automountServiceAccountToken": False,
        "containers": [{
            "name": "etcd", "image": image, "command": ["/opt/bitnami/etcd/bin/etcd"], "env": env,
            "securityContext": {"runAsUser": 1001, "runAsGroup": 1001 if chart >= 10 else 0},
            "ports": [{"name": "client", "containerPort": 2379},
                      {"name": "peer", "containerPort": 2380}],
            "readinessProbe": {"httpGet": {"path": "/health", "port": "client"},
                               "periodSeconds": 1, "timeoutSeconds": 5},
            "volumeMounts": [{"name": "data", "mountPath": "/bitnami/etcd"},
                             {"name": "etcd-jwt-token", "mountPath": _TOKEN_FOLDER},
                             {"name": "program", "mountPath": "/opt/bitnami/etcd/bin/etcd"}]}],
        "volumes": [{"name": "program", "hostPath": {"path": etcd}},
                    {"name": "etcd-jwt-token",
                     "secret": {"secretName": f"{full}-jwt-token", "defaultMode": 0o400}}]}

    def made(api_version, kind, suffix, **spec):
        return {"apiVersion": api_version, "kind": kind, "spec": spec,
                "metadata": {"name": full + suffix}}
    ports = [{"name": "client", "port": 2379, "targetPort": "client"}]
    claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": size}}}
    return helm.Rendered([
        *secrets,
        made("v1", "Service", "", selector=labels, ports=ports),
        made("v1", "Service", "-headless", selector=labels, ports=ports, clusterIP="None",
             publishNotReadyAddresses=True),
        made("apps/v1", "StatefulSet", "", replicas=3, selector={"matchLabels": labels},
             serviceName=f"{full}-headless", podManagementPolicy="Parallel",
             template={"metadata": {"labels": labels}, "spec": pod},
             volumeClaimTemplates=[{"metadata": {"name": "data"}, "spec": claim}])])
