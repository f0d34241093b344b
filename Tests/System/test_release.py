"""tools/release refuses what would make a bad release. It runs in a small repository, with stand-ins for tools/package and its programs.

test_package.py runs it on the real packages."""
import os
import re
import runpy
import shutil
import subprocess

import pytest

from harness import MARTLET, ROOT

VERSIONED = list(runpy.run_path(str(ROOT / "tools/release"))["VERSION_PATTERNS"])
VERSION = re.search(r"^## (\S+)", (ROOT / "CHANGELOG.md").read_text(), re.MULTILINE)[1]
GIT = "git -c user.name=test -c user.email=test@localhost -c commit.gpgsign=false -c tag.gpgsign=false"
# A stand-in for tools/package, whose programs fail unless their environment is clean. $FAULT is a shell command that
# spoils the staged files in the current directory.
PACKAGE = r"""#!/bin/sh
set -eu
tree=$(dirname "$0")/..
mkdir -p "$2/usr/bin" "$2/DEBIAN"
cd "$2"
cat >usr/bin/martlet <<END
#!/bin/sh
[ -z "\${FAULT+set}" ] && ! command -v swift && ! command -v git || exit 70
case \$1 in
    --version) echo "$VERSION (commit $("$tree/tools/commit-id"))" ;;
    simulate) exit 0 ;;
    workload) echo '{"done": 1}'; exit 0 ;;
    *) exec "$PROGRAM" "\$@" ;;
esac
END
echo "libc.so.6" >usr/bin/martlet.libraries
chmod 755 usr/bin/martlet DEBIAN
printf 'Package: martlet\nVersion: 1\nArchitecture: all\nDepends: libc6 (>= 2.36)\n' >DEBIAN/control
cp -r usr "martlet-$VERSION-linux"
eval "$FAULT"
mkdir deb
mv usr DEBIAN deb
dpkg-deb --build deb "martlet_${VERSION}_all.deb"
tar -czf "martlet-$VERSION-linux.tar.gz" martlet-*-linux
"""
LDD = '#!/bin/sh\n/bin/cat "$1.libraries"\n'


class Tree:
    def __init__(self, path):
        self.root, self.out = path / "tree", path / "out"
        for name in ["tools/release", "tools/commit-id", "CHANGELOG.md", ".gitignore", *VERSIONED]:
            (self.root / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(ROOT / name, self.root / name)
        for name, text in {"tools/package": PACKAGE, "tools/ldd": LDD}.items():
            (self.root / name).write_text(text)
            (self.root / name).chmod(0o755)
        # The real section is empty at the start of a release cycle.
        self.shell(f"sed -i '/^## {VERSION}/a - A change.' CHANGELOG.md && git init && git add . && {GIT} commit -m test")

    def shell(self, command):
        subprocess.run(command, shell=True, cwd=self.root, check=True, capture_output=True)

    def release(self, *options, fault=""):
        environment = dict(os.environ, VERSION=VERSION, PROGRAM=str(MARTLET), FAULT=fault,
                           PATH=f"{self.root}/tools:{os.environ['PATH']}", PYTHONPATH=str(ROOT / "Tests/System"))
        return subprocess.run([self.root / "tools/release", "--out", self.out, *options], env=environment, capture_output=True, text=True)

    def refusal(self, *options, fault=""):
        done = self.release(*options, fault=fault)
        assert done.returncode == 1 and "release: refused: " in done.stderr and not self.out.exists(), done
        return done.stderr.split("release: refused: ")[1]


@pytest.fixture
def tree(tmp_path):
    return Tree(tmp_path)


def test_a_tagged_commit_is_released_once(tree):
    tree.shell(f"{GIT} tag v{VERSION}")
    done = tree.release()
    assert done.returncode == 0, done
    assert {file.name for file in tree.out.iterdir()} == {"SHA256SUMS", f"martlet_{VERSION}_all.deb", f"martlet-{VERSION}-linux.tar.gz"}
    assert "is not an empty directory" in tree.release().stderr


@pytest.mark.parametrize(("change", "cause"), [
    ("echo >>docs/install.md", "uncommitted changes:\n M docs/install.md"),
    ("touch new.swift", "uncommitted changes:\n?? new.swift"),
    ("rm -rf .git", "not a git checkout"),
    (f"{GIT} tag v99.0.0", "is tagged v99.0.0"),
    (f"{GIT} tag v{VERSION} && {GIT} commit --allow-empty -m later", f"{VERSION} is already released"),
    (f"sed -i '/^- /d' CHANGELOG.md && {GIT} commit -am empty", "lists no change"),
])
def test_only_a_trial_accepts_this_checkout(tree, change, cause):
    tree.shell(change)
    assert cause in tree.refusal()
    assert "tools/package exited with status 3" in tree.refusal("--trial", fault="exit 3")


@pytest.mark.parametrize("name", VERSIONED)
def test_files_must_agree_on_the_version(tree, name):
    tree.shell(f"sed -i 's/{re.escape(VERSION)}/99.0.0/' {name}")
    assert tree.refusal("--trial") == f"CHANGELOG.md has version {VERSION}, but\n  {name} has 99.0.0\n"


def test_a_release_is_always_built(tree):
    assert "--no-build needs --trial" in tree.release("--no-build").stderr


@pytest.mark.parametrize(("fault", "cause"), [
    ('touch "$tree/new.swift"', "uncommitted changes"),
    (f'cd "$tree"; {GIT} commit --allow-empty -m later; cd -', "moved to another commit"),
    ("VERSION=99.0.0", f"the program's version is not {VERSION}"),
    ("sed -i s/2.36/2.38/ DEBIAN/control", "needs glibc 2.38"),
    ("rm usr/bin/martlet", "martlet is missing"),
    ("echo libswiftCore.so >usr/bin/martlet.libraries", "martlet needs libraries"),
    ('sed -i "s/$VERSION (/99.0.0 (/" usr/bin/martlet', "martlet has version 99.0.0"),
    ("sed -i 's/commit [0-9a-f]*/commit 00000000/' usr/bin/martlet", "(commit 00000000), but the checkout is at"),
    ("sed -i 's/exec .*;;/exit 69 ;;/' usr/bin/martlet", "martlet local start"),
    ("sed -i 's/\"$@\"/& $([ $2 = stop ] || echo --set security.password=0123456789abcdef)/' usr/bin/martlet", "SET on one node"),
    ("sed -i '/workload/s/exit 0/exit 1/' usr/bin/martlet", "`martlet workload` failed"),
    ("sed -i '/simulate/s/exit 0/exit 1/' martlet-*/bin/martlet", "-linux/bin/martlet simulate"),
])
def test_a_bad_package_is_not_delivered(tree, fault, cause):
    assert cause in tree.refusal(fault=fault)
