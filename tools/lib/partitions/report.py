"""A run as text, and as one page that needs nothing else."""
import html
import json
import pathlib
import re

from partitions import verdict
from partitions.verdict import Pause

TEMPLATE = pathlib.Path(__file__).with_name("report.html")
SCRIPT = TEMPLATE.with_suffix(".js")
# Faults that take one node away, so that others must take over.
TAKES_NODE = ("kill", "pause", "isolate")
SHOWN_VIOLATIONS = 10
# In a line of a history: when it was sent and answered, in microseconds, and the keys.
TIMES = re.compile(r"\[(\d+) [^]]*\]")
KEY = re.compile(r"\{martlet-workload:\d+:(\d+)\}\d*")


class Report:
    """What a run was, and what came of it; times are seconds from its start."""

    def __init__(self, world, outcome, answers, options):
        self.world, self.outcome, self.answers, self.options = world, outcome, answers, options
        start = world.start
        self.seconds = world.end - start
        self.faults = sorted(((begin - start, end - start, entry) for begin, end, entry in world.faults),
                             key=lambda fault: fault[0])
        self.talks = [(max(0, moment - start), can_talk) for moment, can_talk in world.talks]
        self.ends = [(moment - start, node, status) for moment, node, status in world.ends]
        self.shards = verdict.leaders([(moment - start, node, led) for moment, node, led in world.samples])
        periods = verdict.while_talking(self.talks, self.seconds)
        self.pause = verdict.longest_pause(answers.confirmed, periods)
        self.pause_at_all = verdict.longest_pause(answers.confirmed, [(0, self.seconds)])
        self.leaderless = verdict.longest_without_leader(self.shards, periods)
        self.crashes = [end for end in self.ends if end[2] < 0]
        self.is_right = not outcome["violations"] and not self.crashes and bool(answers.confirmed)

    def violations(self):
        """What is shown of the wrong answers, the shortest histories first, with times and keys for people."""
        start = self.outcome["start"] / 1e9 - self.world.start

        def plain(line):
            line = TIMES.sub(lambda found: f"at {start + int(found[1]) / 1e6:.2f} s:", line, count=1)
            return KEY.sub(r"key\1", line)
        shown = sorted(self.outcome["violations"], key=lambda fault: (not fault["history"], len(fault["history"])))
        return [{"text": f"{fault['kind']} {fault['partition']}: {fault['text']}" if "kind" in fault else fault["text"],
                 "history": [plain(line) for line in fault["history"]]} for fault in shown[:SHOWN_VIOLATIONS]]

    def text(self):
        """The verdict for a terminal."""
        outcome, lines = self.outcome, []
        versions, corruptions = self.world.versions, self.world.corruptions
        missing = outcome["done"] - self.answers.done_count
        for number, fault in enumerate(self.violations(), 1):
            lines += [f"wrong answer {number}: {fault['text']}", *(f"    {line}" for line in fault["history"])]
        if len(outcome["violations"]) > SHOWN_VIOLATIONS:
            lines.append(f"and {len(outcome['violations']) - SHOWN_VIOLATIONS} more")
        lines += [f"node {node} ended by itself at {moment:.1f} s, status {status}" for moment, node, status in self.ends]
        return "\n".join([
            *lines, "",
            f"operations       {outcome['done']:,} done, {outcome['refused']:,} refused, {outcome['unknown']:,} unknown",
            *([f"messages         {outcome['deliveries']:,} delivered"] if outcome.get("deliveries") else []),
            *([f"feature version  {versions.old} at the start, {versions.new} from {versions.risen_at - self.world.start:.1f} s"]
              if versions else []),
            *([f"corrupted        {corruptions.summary()}"] if corruptions.done else []),
            f"-UNCERTAIN       {sum(n for (_, text), n in self.answers.errors.items() if text.startswith('UNCERTAIN')):,} replies",
            f"longest pause    {self.pause.seconds:.1f} s without a confirmed write while a majority could talk, "
            f"at {self.pause.begin:.1f} s",
            f"                 {self.pause_at_all.seconds:.1f} s at all",
            *([f"longest takeover {self.leaderless.seconds:.1f} s without a leader for some of the keys while a majority could "
               f"talk, at {self.leaderless.begin:.1f} s"] if self.world.target.needs_majority else []),
            f"wrong answers    {len(outcome['violations'])}",
            *([f"undecided        {outcome['undecided']}"] if outcome["undecided"] else []),
            *([f"not written down {missing:,} operations: there was no room for them, so the longest pause isn't known"]
              if missing else []),
            "", "SOMETHING IS WRONG." if not self.is_right
            else "Nothing wrong was found." if outcome["undecided"] else "Everything is right."])

    def write(self, path):
        data = json.dumps(self.data(), separators=(",", ":")).replace("</", "<\\/")
        page = TEMPLATE.read_text()
        for name, text in (("title", html.escape(self.world.target.title)), ("data", data), ("script", SCRIPT.read_text())):
            page = page.replace("{{" + name + "}}", text)
        pathlib.Path(path).write_text(page)

    def data(self):
        """What the page draws."""
        def span(pause: Pause):
            return [round(pause.begin, 2), round(pause.end, 2)]
        return {
            "product": self.world.target.title, "needsMajority": self.world.target.needs_majority, "options": self.options,
            "seconds": round(self.seconds, 2), "nodes": len(self.world.nodes), "isRight": self.is_right,
            "outcome": {**self.outcome, "violations": self.violations()},
            "wrong": len(self.outcome["violations"]),
            "pause": span(self.pause), "pauseAtAll": span(self.pause_at_all), "leaderless": span(self.leaderless),
            "faults": [{"name": entry.name, "target": entry.fault.target, "says": entry.fault.says,
                        "lane": entry.fault.lane, "begin": round(begin, 2), "end": round(end, 2)}
                       for begin, end, entry in self.faults],
            "talks": [[round(moment, 2), can_talk] for moment, can_talk in self.talks],
            "ends": [[round(moment, 2), node, status] for moment, node, status in self.ends],
            "shards": [[[round(moment, 2), nodes] for moment, nodes in changes]
                       for _, changes in sorted(self.shards.items(), key=lambda shard: (shard[1][0][1], shard[0]))],
            "failover": self.failover(),
            **self.answers.data()}

    def failover(self):
        """The clearest loss of a node that led something: one with no other fault around it."""
        found = []
        for begin, end, entry in self.faults:
            if entry.name not in TAKES_NODE:
                continue
            lost, taken = verdict.takeover(self.shards, entry.fault.node, begin)
            is_alone = all(other is entry or other_begin > taken + 0.5 or other_end < begin - 0.5
                           for other_begin, other_end, other in self.faults) if taken else False
            if lost and is_alone and taken < end:
                found.append((TAKES_NODE.index(entry.name), begin, end, entry.fault.node, lost, taken))
        if not found:
            return None
        kind, begin, end, node, lost, taken = min(found)
        return {"name": TAKES_NODE[kind], "begin": round(begin, 2), "end": round(end, 2), "node": node, "lost": lost,
                "taken": round(taken, 2)}
