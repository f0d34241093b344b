"""Finds the bytes of a data directory that a node relies on, and corrupts them. docs/internals/storage.md has the formats."""
import pathlib
import struct

SEGMENT_HEADER_BYTES, BATCH_HEADER_BYTES = 80, 88


def newest_segment(journal: pathlib.Path) -> pathlib.Path:
    """The segment that the head file names."""
    sequence = int.from_bytes(journal.with_suffix(".head").read_bytes()[20:28], "little")
    return journal / f"segment-{sequence:016x}.log"


def batches(segment: pathlib.Path) -> list[tuple[int, int]]:
    """Each batch's offset, and how much of the segment was durable when it was written. A spare segment has none."""
    data, offset, found = segment.read_bytes(), SEGMENT_HEADER_BYTES, []
    while offset + BATCH_HEADER_BYTES <= len(data):
        magic, size, sequence, _, own_offset, _, durable = struct.unpack_from("<4sI5Q", data, offset)
        if (magic, own_offset, f"segment-{sequence:016x}.log") != (b"MBAT", offset, segment.name) or size == 0:
            break
        found.append((offset, durable))
        offset += size
    return found


def protected_size(file: pathlib.Path) -> int:
    """How many leading bytes can't change unnoticed. That excludes a segment's unused space, and its last write, which may be torn."""
    size = file.stat().st_size
    return min(size, max((durable for _, durable in batches(file)), default=0)) if file.suffix == ".log" else size


def flip_bit(file: pathlib.Path, offset: int, bit: int = 0) -> None:
    with file.open("r+b", buffering=0) as opened:
        opened.seek(offset)
        [byte] = opened.read(1)
        opened.seek(offset)
        opened.write(bytes([byte ^ 1 << bit]))
