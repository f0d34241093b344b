"""Makes system calls of a server fail, as disks, networks and name servers do now and then (shims/faults.c)."""
import errno
import functools
import pathlib
import shutil
import subprocess
import tempfile

SOURCE = pathlib.Path(__file__).resolve().parent / "shims" / "faults.c"
COMPILERS = ("cc", "clang", "gcc")


@functools.cache
def library() -> tempfile.TemporaryDirectory[str]:
    """A folder with the library, which is made once and goes when the tests end."""
    compiler = next(found for name in COMPILERS if (found := shutil.which(name)))
    folder = tempfile.TemporaryDirectory()
    # For servers of other users too.
    pathlib.Path(folder.name).chmod(0o755)
    subprocess.run([compiler, "-shared", "-fPIC", "-o", f"{folder.name}/faults.so", SOURCE], check=True)
    return folder


def preloaded() -> dict[str, str]:
    """The variable with which a program gets the library."""
    return {"LD_PRELOAD": f"{library().name}/faults.so"}


def slow_fsync(milliseconds: int) -> dict[str, str]:
    """The variables with which a server's disk is slow, but serves any number of fsyncs at once."""
    return preloaded() | {"FSYNC_DELAY": str(milliseconds * 1000)}


def fault(call: str, error: int = errno.EIO, path: str = "/", while_there: pathlib.Path | None = None) -> dict[str, str]:
    """The variables with which a server meets this error.

    `path` is a part of the path, or of the name, that the call concerns. With `while_there`, it fails as long as there is
    such a file."""
    condition = {"FAULT_WHILE": str(while_there)} if while_there else {}
    return preloaded() | condition | {"FAULT_CALL": call, "FAULT_ERROR": str(error), "FAULT_PATH": path}
