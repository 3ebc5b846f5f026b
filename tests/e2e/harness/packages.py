"""The Debian packages of the binaries under test, or those in the folder ETCDD_PACKAGES."""

import os
import pathlib
import shutil

import image
import member


def write(folder):
    if finished := os.environ.get("ETCDD_PACKAGES"):
        for package in pathlib.Path(finished).glob("*.deb"):
            shutil.copy(package, folder)
    else:
        build = pathlib.Path(member.etcdd_binary()).parents[2]
        image.run("cpack", "--config", build / "CPackConfig.cmake", "-B", folder)
