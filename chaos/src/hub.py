"""Joins network namespaces as sites with a delay between them: `hub.py SITES ONE_WAY_MS`.

Site N has the address 10.77.0.(N + 1). Site 0 is the namespace of the caller, and reaches all others without a delay.
The first line of the output has the paths of the other namespaces. A line `N` on the input cuts site N off from the
other sites, and `0` ends the cut. The namespaces end with this process and the processes in them.
"""

import collections
import ctypes
import fcntl
import os
import select
import socket
import struct
import sys
import time

CLONE_NEWNET = 0x40000000
TUNSETIFF = 0x400454CA
TUN_WITHOUT_HEADER = 0x1001
SIOCSIFFLAGS, SIOCSIFADDR, SIOCSIFNETMASK, SIOCSIFMTU = 0x8914, 0x8916, 0x891C, 0x8922
UP_AND_RUNNING = 0x41
MTU = 9000


def open_device(site: int) -> int:
    """Gives the present namespace its address, and returns the device that has its packets."""
    device = os.open("/dev/net/tun", os.O_RDWR | os.O_NONBLOCK)
    fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH22x", b"site", TUN_WITHOUT_HEADER))
    with socket.socket() as control:
        for request, address in ((SIOCSIFADDR, f"10.77.0.{site + 1}"), (SIOCSIFNETMASK, "255.255.255.0")):
            fcntl.ioctl(control, request, struct.pack("16sH2x4s16x", b"site", socket.AF_INET, socket.inet_aton(address)))
        fcntl.ioctl(control, SIOCSIFMTU, struct.pack("16si20x", b"site", MTU))
        for name in (b"lo", b"site"):
            fcntl.ioctl(control, SIOCSIFFLAGS, struct.pack("16sH22x", name, UP_AND_RUNNING))
    return device


def enter_new_namespace() -> str:
    if ctypes.CDLL(None, use_errno=True).unshare(CLONE_NEWNET) != 0:
        raise OSError(ctypes.get_errno(), "no network namespace can be made")
    return f"/proc/{os.getpid()}/fd/{os.open('/proc/self/ns/net', os.O_RDONLY)}"


def forward(devices: list[int], delay_s: float) -> None:
    delayed: collections.deque[tuple[float, int, bytes]] = collections.deque()
    cut = 0
    while True:
        wait_s = max(0.0, delayed[0][0] - time.monotonic()) if delayed else None
        for ready in select.select([0, *devices], [], [], wait_s)[0]:
            if ready == 0:
                line = os.read(0, 64)
                if not line:
                    return
                cut = int(line.split()[-1])
                continue
            packet = os.read(ready, MTU)
            source, target = devices.index(ready), packet[19] - 1
            if packet[0] >> 4 != 4 or not 0 <= target < len(devices):
                continue
            if 0 in (source, target):
                os.write(devices[target], packet)
            elif cut not in (source, target):
                delayed.append((time.monotonic() + delay_s, target, packet))
        while delayed and delayed[0][0] <= time.monotonic():
            _, target, packet = delayed.popleft()
            os.write(devices[target], packet)


def main() -> None:
    devices = [open_device(0)]
    paths = []
    for site in range(1, int(sys.argv[1]) + 1):
        paths.append(enter_new_namespace())
        devices.append(open_device(site))
    print(*paths, flush=True)
    forward(devices, int(sys.argv[2]) / 1000)


main()
