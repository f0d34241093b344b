"""Runs each row in a child process, whose namespaces, mounts and priorities end with it."""
import multiprocessing
from collections.abc import Callable, Iterator, Mapping

import containers
from partitions import network

from .. import machine
from ..options import Options
from ..rounds import Result, progress

Measurement = Callable[[Options], Result]


def in_child(measure: Measurement, options: Options) -> Result | None:
    """None if the child failed; it then has printed its error."""
    context = multiprocessing.get_context("fork")
    receiver, sender = context.Pipe(duplex=False)
    child = context.Process(target=lambda: sender.send(measure(options)))
    with receiver:
        with sender:
            child.start()
        try:
            return receiver.recv()
        except EOFError:
            return None
        finally:
            child.join(1)
            child.terminate()
            child.join()


def run_rows(group: str, measurements: Mapping[str, Measurement], options: Options) -> Iterator[Result]:
    """Each result has its own machine facts, because it can be published separately. A failed row doesn't stop the others."""
    if options.quick:
        progress(f"== {group}: skipped, because --quick leaves clusters no time to settle")
        return
    if obstacle := containers.obstacle(*network.TOOLS):
        raise SystemExit(f"{group}: cannot create network namespaces: {obstacle}")
    failed = []
    for row in filter(options.selects, measurements):
        progress(f"== {row}")
        if (result := in_child(measurements[row], options)) is None:
            failed.append(row)
        else:
            yield {"row": row, "machine": machine.describe(), **result}
    if failed:
        raise SystemExit(f"not measured: {', '.join(failed)}; the errors are above")
