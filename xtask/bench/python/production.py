"""Runs a command as if on production machines: a round trip takes 1 ms, and a sync 2 ms.

Usage: python3 xtask/bench/python/production.py COMMAND...

The command runs in a network namespace of its own, where every packet to 127.0.0.1 passes through this script. strace
delays each fsync and fdatasync. Both work for any program, so all compared systems get the same delays. Needs Linux,
iproute2, strace, user namespaces, and access to /dev/net/tun.
"""

from __future__ import annotations

import collections
import fcntl
import os
import select
import shutil
import struct
import subprocess
import sys
import threading
import time
from pathlib import Path

# Less than the goals, because the delays themselves take time. `cargo xtask bench state` prints the real figures.
ONE_WAY_SECONDS = 0.000_4
SYNC_MICROSECONDS = 1_750

INSIDE = "--inside"
TUNSETIFF, IFF_TUN, IFF_NO_PI = 0x400454CA, 0x0001, 0x1000


def open_detour() -> int:
    """Routes loopback traffic to a TUN device. Packets that are written back to it are delivered."""
    device = os.open("/dev/net/tun", os.O_RDWR | os.O_NONBLOCK)
    fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH", b"detour", IFF_TUN | IFF_NO_PI))
    for name in ("all", "detour"):
        for setting, value in (("route_localnet", "1"), ("accept_local", "1"), ("rp_filter", "0")):
            Path(f"/proc/sys/net/ipv4/conf/{name}/{setting}").write_text(value)
    for command in (
        "link set lo up",
        "link set detour mtu 65000 txqueuelen 10000 up",
        "route add 127.0.0.0/8 dev detour src 127.0.0.1 table 1",
        "rule add priority 1 iif lo table 1",
        "rule add priority 2 table local",
        "rule delete priority 0",
    ):
        subprocess.run(["ip", *command.split()], check=True)
    return device


def delay_packets(device: int) -> None:
    """Writes each packet back after the delay."""
    waiting: collections.deque[tuple[float, bytes]] = collections.deque()
    while True:
        timeout = max(0.0, waiting[0][0] - time.monotonic()) if waiting else None
        if select.select([device], [], [], timeout)[0]:
            waiting.append((time.monotonic() + ONE_WAY_SECONDS, os.read(device, 1 << 16)))
        while waiting and waiting[0][0] <= time.monotonic():
            os.write(device, waiting.popleft()[1])


def main(arguments: list[str]) -> int:
    if not arguments or arguments[0] in ("-h", "--help"):
        sys.exit(__doc__)
    if missing := [program for program in ("unshare", "ip", "strace") if not shutil.which(program)]:
        sys.exit(f"install {', '.join(missing)} first")
    if arguments[0] != INSIDE:
        os.execvp(
            "unshare",
            ["unshare", "--map-root-user", "--net", sys.executable, __file__, INSIDE, *arguments],
        )
    threading.Thread(target=delay_packets, args=(open_detour(),), daemon=True).start()
    calls = "fsync,fdatasync"
    strace = ["strace", "-f", "-qq", "--seccomp-bpf", "-o", os.devnull, f"--trace={calls}"]
    return subprocess.call(
        [*strace, f"--inject={calls}:delay_exit={SYNC_MICROSECONDS}", *arguments[1:]]
    )


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
