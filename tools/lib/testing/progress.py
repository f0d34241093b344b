"""What earlier runs of tools/test achieved, for --resume and --failed. It is saved after every job."""
import dataclasses
import hashlib
import json
import pathlib
import uuid

from .budgets import TABLE
from .rotation import git


def fingerprint(root: pathlib.Path) -> str:
    """A hash of all source files except the table of costs. Outside a repository, no two calls agree."""
    names = git(root, "ls-files", "-z", "--cached", "--others", "--exclude-standard")
    if not names:
        return uuid.uuid4().hex
    digest = hashlib.sha256()
    for name in sorted(set(names.split("\0"))):
        if (path := root / name).is_file() and path != TABLE:
            digest.update(name.encode() + hashlib.sha256(path.read_bytes()).digest())
    return digest.hexdigest()


@dataclasses.dataclass
class Progress:
    # The command line that --resume continues.
    arguments: list[str] = dataclasses.field(default_factory=list)
    # The jobs of the last run that failed or did not start.
    unfinished: list[str] = dataclasses.field(default_factory=list)
    # The state of the sources that `passed` is valid for.
    state: str = ""
    # The CPU seconds of each job that passed without a skip.
    passed: dict[str, float] = dataclasses.field(default_factory=dict)

    @classmethod
    def load(cls, path: pathlib.Path) -> "Progress":
        try:
            return cls(**json.loads(path.read_text()))
        except (FileNotFoundError, ValueError, TypeError):
            return cls()

    def begin(self, names: list[str]) -> None:
        """Marks the jobs as unfinished until they pass."""
        self.unfinished = list(dict.fromkeys(self.unfinished + names))
        for name in names:
            self.passed.pop(name, None)

    def save(self, path: pathlib.Path) -> None:
        path.parent.mkdir(exist_ok=True)
        temporary = path.with_suffix(".new")
        temporary.write_text(json.dumps(dataclasses.asdict(self)))
        temporary.replace(path)
