"""Decides from a client's requests when it worked again after a fault."""
import dataclasses
import math
from collections.abc import Container, Sequence

# A slower reply is part of the outage.
STALL_SECONDS = 1.0
# A client has recovered only if its last requests, this many, all succeeded.
STREAK = 10


@dataclasses.dataclass(frozen=True)
class Request:
    key: str
    sent: float
    answered: float
    reply: str

    @property
    def is_acknowledged(self) -> bool:
        return self.reply.isdigit()


@dataclasses.dataclass(frozen=True, order=True)
class Recovery:
    # Infinite if the client did not recover.
    seconds: float
    # Acknowledged writes that the surviving nodes don't have.
    lost: int
    # What the client saw last before it recovered, or at the end.
    symptom: str

    @staticmethod
    def worst(runs: Sequence["Recovery"]) -> "Recovery":
        return dataclasses.replace(max(runs), lost=sum(run.lost for run in runs))

    @property
    def cell(self) -> str:
        return ("no" if math.isinf(self.seconds) else f"{self.seconds:.1f}") + ("†" if self.lost else "")


def judge(requests: Sequence[Request], stored: Container[str], tag: str, fault: float, end: float) -> Recovery:
    """`requests` are those with a reply, `stored` the keys of the surviving nodes. The fault lasted from `fault` to `end`.

    The outage ends with a request for the failed node, whose keys begin with `tag`."""
    lost = sum(request.is_acknowledged and request.key not in stored for request in requests)
    requests = [request for request in requests if fault <= request.answered <= end]
    streak: list[Request] = []
    symptom = "no error"
    for request in requests:
        if not request.is_acknowledged or request.key not in stored:
            streak, symptom = [], "lost writes" if request.is_acknowledged else request.reply
        elif request.answered - request.sent > STALL_SECONDS:
            streak = [request]
        elif request.sent >= fault:
            streak.append(request)
    silence = end - (requests[-1].answered if requests else fault)
    if silence > 2 * STALL_SECONDS:
        return Recovery(math.inf, lost, f"{symptom}, then no reply for {silence:.0f} s")
    if len(streak) < STREAK:
        return Recovery(math.inf, lost, symptom)
    return Recovery(next(request for request in streak if request.key.startswith(tag)).answered - fault, lost, symptom)
