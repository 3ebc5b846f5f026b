"""Stand-ins for the programs of a Kubernetes node: `kubernetes.py PROGRAM ARGUMENT...`.

An image is a folder of programs: in /run/registry, and after a pull in /run/images too.
"""

import functools
import json
import os
import pathlib
import re
import subprocess
import sys
import time

_RUNNING = pathlib.Path("/run/containers.json")


def _folder(place, image):
    return pathlib.Path("/run", place, image)


def _pull(image):
    assert _folder("registry", image).is_dir(), f"no such image: {image}"
    pulled = _folder("images", image)
    if not pulled.exists():
        pulled.parent.mkdir(parents=True, exist_ok=True)
        pulled.symlink_to(_folder("registry", image))
    return pulled


def _check_paths(words, mounts):
    """A container sees only what is mounted."""
    for path in re.findall(r"(?:^|[ =])(/\S+)", " ".join(words)):
        assert any(pathlib.Path(path).is_relative_to(mount) for mount in mounts), path


def _start(spec):
    container, = spec["containers"]
    for volume in spec.get("volumes", []):
        os.makedirs(volume["hostPath"]["path"], exist_ok=True)
    program, *arguments = container["command"]
    _check_paths(arguments, [mount["mountPath"] for mount in container.get("volumeMounts", [])])
    with open(f"/run/{container['name']}.log", "a", encoding="utf-8") as log:
        return subprocess.Popen([_pull(container["image"]) / program, *arguments], cwd="/",
                                stdout=log, stderr=log)


@functools.cache
def _parse(manifest):
    import yaml  # slow, and crictl and ctr start often
    return yaml.safe_load(manifest)


def _wanted_pods():
    """{name: spec}. Like the real one it reads every file whose name begins with no dot."""
    pods = {}
    for path in pathlib.Path("/etc/kubernetes/manifests").glob("[!.]*"):
        try:
            pod = _parse(path.read_text("utf-8"))
        except FileNotFoundError:
            continue
        assert pod["metadata"]["name"] not in pods, f"a second manifest of a pod: {path}"
        pods[pod["metadata"]["name"]] = pod["spec"]
    return pods


def kubelet():
    running = {}
    while True:
        wanted = _wanted_pods()
        for name, (spec, process) in list(running.items()):
            if wanted.get(name) != spec or process.poll() is not None:
                process.terminate()
                process.wait()
                del running[name]
        for name in wanted.keys() - running.keys():
            running[name] = wanted[name], _start(wanted[name])
        draft = _RUNNING.with_suffix(".new")
        draft.write_text(json.dumps({name: pod[1].pid for name, pod in running.items()}))
        draft.replace(_RUNNING)
        time.sleep(0.3)


def crictl(verb, *words):
    if verb == "pull":
        _pull(*words)
        return
    if verb == "stop":
        print(words[-1])  # only the ID: this kubelet stops every pod that has no manifest
        return
    assert (verb, *words[:-1]) == ("ps", "-q", "--name")
    for name, pid in json.loads(_RUNNING.read_text()).items():
        if re.search(words[-1], name):
            print(pid)


def ctr(*words):
    options = "-n k8s.io run --rm --net-host --cwd /".split()
    assert list(words[:len(options)]) == options
    words = words[len(options):]
    mounts = []
    while words[0] == "--mount":
        mounts.append(re.fullmatch(r"type=bind,src=(.*),dst=\1,options=rbind:r[ow]", words[1])[1])
        words = words[2:]
    image, _, program, *arguments = words
    _check_paths(arguments, mounts)
    os.chdir("/")
    os.execve(_folder("images", image) / program, [program, *arguments], {})


if __name__ == "__main__":
    globals()[sys.argv[1]](*sys.argv[2:])
