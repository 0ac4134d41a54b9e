"""Joins two new tap devices, and delays each frame between them. Not every kernel has netem.

usage: delay.py DEVICE DEVICE SECONDS

Prints a line when the devices exist. Removes them at the end of the standard input.
"""

import collections
import contextlib
import fcntl
import os
import select
import struct
import sys
import time

TUNSETIFF, TAP_WITHOUT_HEADER = 0x400454CA, 0x1002


def open_tap(name):
    tap = os.open("/dev/net/tun", os.O_RDWR)
    fcntl.ioctl(tap, TUNSETIFF, struct.pack("16sH", name.encode(), TAP_WITHOUT_HEADER))
    return tap


def main():
    one, other, seconds = open_tap(sys.argv[1]), open_tap(sys.argv[2]), float(sys.argv[3])
    # A wire does not wait for a busy processor.
    with contextlib.suppress(PermissionError):
        os.sched_setscheduler(0, os.SCHED_FIFO, os.sched_param(1))
    print("ready", flush=True)
    frames = collections.deque()
    while True:
        timeout = max(0, frames[0][0] - time.monotonic()) if frames else None
        for source in select.select([sys.stdin, one, other], [], [], timeout)[0]:
            if source is sys.stdin:
                return
            frames.append((time.monotonic() + seconds, other if source == one else one, os.read(source, 65536)))
        while frames and frames[0][0] <= time.monotonic():
            _, target, frame = frames.popleft()
            # A device that is down refuses frames.
            with contextlib.suppress(OSError):
                os.write(target, frame)


main()
