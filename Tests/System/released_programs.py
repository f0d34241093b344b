"""The released programs. Tools import this without redis-py."""
import atexit
import functools
import lzma
import pathlib
import shutil
import subprocess
import tempfile

from harness import LONG, ROOT, Skip

# The apply level of each release, by its commit.
RELEASES = {"d4810a9": 1, "55923c3": 9, "8fb30331": 14, "3b352e21": 15, "ef3127ae": 16}
# The only release that can share a cluster with this one.
LAST_RELEASE = list(RELEASES)[-1]
# The apply level of this release.
LEVEL = 17


@functools.cache
def program_of(release):
    """A release's program: unpacked (Linux x86-64), or with --long built from its commit. Raises Skip otherwise."""
    packed = ROOT.parent / f"shared/releases/{release}/martlet.xz"
    if not packed.exists() and not LONG:
        raise Skip(f"needs {packed}, or --long to build that release")
    place = pathlib.Path(tempfile.mkdtemp(prefix="martlet-release-"))
    atexit.register(shutil.rmtree, place)
    program, source = place / "martlet", place / "source"
    if packed.exists():
        program.write_bytes(lzma.decompress(packed.read_bytes()))
    else:
        subprocess.run(["git", "worktree", "add", "--detach", source, release], cwd=ROOT, check=True)
        try:
            subprocess.run(["swift", "build", "-c", "release", "--product", "martlet"], cwd=source, check=True)
            shutil.copy(source / ".build/release/martlet", program)
        finally:
            subprocess.run(["git", "worktree", "remove", "--force", source], cwd=ROOT, check=True)
    program.chmod(0o755)
    return program
