"""Renders the chart with Helm's library, and makes the checks that an API server would make."""

import dataclasses
import functools
import json
import pathlib
import re
import subprocess

HERE = pathlib.Path(__file__).resolve().parent
CHART = HERE.parents[1] / "packaging/helm/etcdd"
NAMESPACE = "test"

_DNS_LABEL = re.compile(r"[a-z]([-a-z0-9]{0,61}[a-z0-9])?")
_LABEL_VALUE = re.compile(r"(\w([-\w.]{0,61}\w)?)?")
_IMMUTABLE = ("selector", "serviceName", "podManagementPolicy", "volumeClaimTemplates")


class Refused(Exception):
    """Helm would not install the chart with these values."""


@dataclasses.dataclass
class Rendered:
    """One revision of a release."""

    objects: list
    hooks: list = dataclasses.field(default_factory=list)
    forbidden: list = dataclasses.field(default_factory=list)  # by the restricted level
    texts: dict = dataclasses.field(default_factory=dict)  # by template

    def all(self, kind):
        return {each["metadata"]["name"]: each for each in self.objects if each["kind"] == kind}

    def one(self, kind):
        found, = self.all(kind).values()
        return found

    @property
    def pod(self):
        return self.one("StatefulSet")["spec"]["template"]

    def hooks_of(self, event):
        return [hook for hook in self.hooks
                if event in hook["metadata"]["annotations"]["helm.sh/hook"].split(",")]


@functools.cache
def _renderer():
    return subprocess.check_output([HERE / "render/build.sh"], text=True).strip()


def merged(*layers):
    """Values as Helm merges files: the last one counts."""
    result = {}
    for layer in layers:
        for key, value in layer.items():
            both = isinstance(value, dict) and isinstance(result.get(key), dict)
            result[key] = merged(result[key], value) if both else value
    return result


def setting(path, value):
    """Values as of `--set path=value`."""
    return functools.reduce(lambda inner, key: {key: inner}, reversed(path.split(".")), value)


def render(values, release="my", live=None, chart=CHART, **options):
    """Raises Refused, or AssertionError if an object is invalid. `live`: what `lookup` finds;
    None is `helm template`. Options: upgrade, lint, apiVersions."""
    asked = {"chart": str(chart), "release": release, "namespace": NAMESPACE, "values": values,
             "live": live, **options}
    reply = json.loads(subprocess.check_output([_renderer()], input=json.dumps(asked), text=True))
    if reply["refused"]:
        raise Refused(reply["refused"])
    assert not reply["faults"], "\n".join(reply["faults"])
    rendered = Rendered(*(reply[key] or [] for key in ("objects", "hooks", "forbidden", "texts")))
    for each in rendered.objects + rendered.hooks:
        _check(each)
    return rendered


def selects(selector, labels):
    return selector.items() <= labels.items()


def _check_labels(labels):
    for key, value in labels.items():
        assert _LABEL_VALUE.fullmatch(value), f"label {key}: {value}"
        assert _LABEL_VALUE.fullmatch(key.rpartition("/")[2]), f"label {key}"


def _check(each):
    """What Kubernetes demands, and its types do not."""
    name = each["metadata"]["name"]
    _check_labels(each["metadata"]["labels"])
    if each["kind"] in ("Service", "StatefulSet", "Job"):
        assert _DNS_LABEL.fullmatch(name), name
    if each["kind"] not in ("StatefulSet", "Job"):
        return
    spec = each["spec"]
    labels, pod = spec["template"]["metadata"]["labels"], spec["template"]["spec"]
    _check_labels(labels)
    if each["kind"] == "StatefulSet":
        _check_labels({"controller-revision-hash": name + "-0123456789"})
        assert selects(spec["selector"]["matchLabels"], labels), labels
    volumes = [volume["name"] for volume in pod.get("volumes", [])]
    volumes += [claim["metadata"]["name"] for claim in spec.get("volumeClaimTemplates", [])]
    assert len(set(volumes)) == len(volumes), volumes
    for container in pod["containers"] + pod.get("initContainers", []):
        assert {mount["name"] for mount in container.get("volumeMounts", [])} <= set(volumes)
        variables = [variable["name"] for variable in container.get("env", [])]
        assert len(set(variables)) == len(variables), variables


def references(pod):
    """(kind, name, key or None) of each object without which a pod does not start."""
    spec = pod["spec"]
    if "serviceAccountName" in spec:
        yield "ServiceAccount", spec["serviceAccountName"], None
    for volume in spec.get("volumes", []):
        if "secret" in volume and not volume["secret"].get("optional"):
            for item in volume["secret"].get("items", [{"key": None}]):
                yield "Secret", volume["secret"]["secretName"], item["key"]
        if "persistentVolumeClaim" in volume:
            yield "PersistentVolumeClaim", volume["persistentVolumeClaim"]["claimName"], None
    for container in spec["containers"]:
        sources = [variable.get("valueFrom", {}) for variable in container.get("env", [])]
        for source in sources + (container.get("envFrom") or []):
            for field, reference in source.items():
                if field != "fieldRef" and not reference.get("optional"):
                    kind = "Secret" if field.startswith("secret") else "ConfigMap"
                    yield kind, reference["name"], reference.get("key")


def changed_immutable_fields(old, new):
    """Of two StatefulSets."""
    return [field for field in _IMMUTABLE if old["spec"].get(field) != new["spec"].get(field)]
