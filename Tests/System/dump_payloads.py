"""Payloads for RESTORE."""
import struct


def sealed(data: bytes) -> bytes:
    """Appends the CRC-64."""
    crc = 0
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ (0x95AC9329AC4BC9B5 if crc & 1 else 0)
    return bytes(data) + struct.pack("<Q", crc)
