"""Gives a wheel and an sdist what only a clone has: the commit, and the files by which `testbed
remote setup` sets up other machines. In a wheel, the packages beside `testbed` go into it, because
other projects have packages of the same names. All else is in pyproject.toml.
"""

import runpy
import shutil
from pathlib import Path

from setuptools import setup
from setuptools.command.build_py import build_py
from setuptools.command.sdist import sdist

found = runpy.run_path("testbed/install/commit.py")


class BuildWithClone(build_py):
    """Builds the packages, with `testbed/commit.txt` filled in and `testbed/clone/` added."""

    def run(self) -> None:
        super().run()
        if not self.editable_mode:
            package = Path(self.build_lib, "testbed")
            (package / found["RECORD"]).write_text(found["record"]())
            (package / "clone").mkdir(exist_ok=True)
            for name in found["SET_UP"]:
                shutil.copy(name, package / "clone")
            for name in found["BESIDE"]:
                shutil.rmtree(package / "clone" / name, ignore_errors=True)
                shutil.move(Path(self.build_lib, name), package / "clone")
            # So programs that do not import testbed find them, too.
            Path(self.build_lib, "gossip-testbed.pth").write_text("testbed/clone\n")


class SdistWithClone(sdist):
    """Packs the source with all that `BuildWithClone` reads."""

    def make_release_tree(self, base_dir: str, files: list[str]) -> None:
        super().make_release_tree(base_dir, sorted({*files, *found["SET_UP"]}))
        record = Path(base_dir, "testbed", found["RECORD"])
        record.unlink(missing_ok=True)  # it may be a hard link to the file of the clone
        record.write_text(found["record"]())


setup(cmdclass={"build_py": BuildWithClone, "sdist": SdistWithClone})
