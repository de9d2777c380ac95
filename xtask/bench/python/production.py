"""Runs a command as if on production machines: a round trip takes 1 ms, and a sync 2 ms.

Usage: python3 xtask/bench/python/production.py [--round-trip-ms N] COMMAND...

The command runs in a network namespace of its own, where every packet to 127.0.0.1 passes through this script. A seccomp
filter makes each fsync and fdatasync wait for the script too, and leaves all other system calls alone. Both work for any
program, so all compared systems get the same delays. A loop at idle priority keeps each CPU from sleeping meanwhile. The
loops count against a container's CPU quota, so limit the CPUs with `taskset` instead.

Needs Linux 5.19 on x86-64 or AArch64, iproute2, user namespaces, and access to /dev/net/tun.
"""

from __future__ import annotations

import collections
import contextlib
import ctypes
import fcntl
import os
import platform
import select
import shutil
import struct
import subprocess
import sys
import threading
import time
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple

# Less than the goals, because the delays themselves take time. `cargo xtask bench state` prints the real figures.
ONE_WAY_SECONDS = 0.000_33
SYNC_SECONDS = 0.001_6

INSIDE = "--inside"
TUNSETIFF, IFF_TUN, IFF_NO_PI = 0x400454CA, 0x0001, 0x1000

# See seccomp(2) and seccomp_unotify(2).
BPF_LOAD, BPF_JUMP_IF_EQUAL, BPF_RETURN = 0x20, 0x15, 0x06
RET_ALLOW, RET_USER_NOTIF = 0x7FFF0000, 0x7FC00000
SET_MODE_FILTER, NEW_LISTENER, WAIT_KILLABLE_RECV = 1, 1 << 3, 1 << 5
NOTIF_RECV, NOTIF_SEND, NOTIF_BYTES, NOTIF_CONTINUE = 0xC0502100, 0xC0182101, 80, 1


class SystemCalls(NamedTuple):
    seccomp: int
    fsync: int
    fdatasync: int


SYSTEM_CALLS = {"x86_64": SystemCalls(317, 74, 75), "aarch64": SystemCalls(277, 82, 83)}


def keep_awake(cpu: int) -> None:
    """Spins on `cpu` until this script exits. A busy host can take over 100 ms to wake a virtual CPU that has halted."""
    script = os.getpid()
    if os.fork() != 0:
        return
    try:
        os.sched_setaffinity(0, {cpu})
        os.sched_setscheduler(0, os.SCHED_IDLE, os.sched_param(0))
        while os.getppid() == script:
            pass
    finally:
        os._exit(0)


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


def intercept_syncs(calls: SystemCalls) -> int:
    """Makes the syncs of this thread and its children wait for a response on the returned descriptor."""
    instructions = [
        (BPF_LOAD, 0, 0, 0),  # The number of the system call.
        (BPF_JUMP_IF_EQUAL, 2, 0, calls.fsync),
        (BPF_JUMP_IF_EQUAL, 1, 0, calls.fdatasync),
        (BPF_RETURN, 0, 0, RET_ALLOW),
        (BPF_RETURN, 0, 0, RET_USER_NOTIF),
    ]
    code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *one) for one in instructions))
    program = struct.pack("HP", len(instructions), ctypes.addressof(code))
    libc = ctypes.CDLL(None, use_errno=True)
    flags = NEW_LISTENER | WAIT_KILLABLE_RECV
    listener: int = libc.syscall(calls.seccomp, SET_MODE_FILTER, flags, program)
    if listener < 0:
        sys.exit(f"cannot install the seccomp filter: {os.strerror(ctypes.get_errno())}")
    return listener


def delay(
    source: int, seconds: float, take: Callable[[], bytes], release: Callable[[bytes], object]
) -> None:
    """Takes each item that arrives at `source`, and releases it after the delay."""
    waiting: collections.deque[tuple[float, bytes]] = collections.deque()
    while True:
        timeout = max(0.0, waiting[0][0] - time.monotonic()) if waiting else None
        is_readable = select.select([source], [], [], timeout)[0]
        # A sync disappears if its process is killed.
        with contextlib.suppress(FileNotFoundError):
            if is_readable:
                waiting.append((time.monotonic() + seconds, take()))
            while waiting and waiting[0][0] <= time.monotonic():
                release(waiting.popleft()[1])


def delay_packets(device: int, one_way_seconds: float) -> None:
    def take() -> bytes:
        return os.read(device, 1 << 16)

    def release(packet: bytes) -> None:
        os.write(device, packet)

    delay(device, one_way_seconds, take, release)


def delay_syncs(listener: int) -> None:
    def take() -> bytes:
        return fcntl.ioctl(listener, NOTIF_RECV, bytes(NOTIF_BYTES))

    def release(notification: bytes) -> None:
        (sync_id,) = struct.unpack_from("Q", notification)
        fcntl.ioctl(listener, NOTIF_SEND, struct.pack("QqiI", sync_id, 0, 0, NOTIF_CONTINUE))

    delay(listener, SYNC_SECONDS, take, release)


def parse(arguments: list[str]) -> tuple[float, list[str]]:
    """Returns the delay of a packet in seconds, and the command."""
    if arguments[0] != "--round-trip-ms":
        return ONE_WAY_SECONDS, arguments
    if len(arguments) < 3 or not arguments[1].isdigit():
        sys.exit("--round-trip-ms needs a whole number, and then the command")
    return int(arguments[1]) / 2_000, arguments[2:]


def main(arguments: list[str]) -> int:
    if not arguments or arguments[0] in ("-h", "--help"):
        sys.exit(__doc__)
    if missing := [program for program in ("unshare", "ip") if not shutil.which(program)]:
        sys.exit(f"install {', '.join(missing)} first")
    calls = SYSTEM_CALLS.get(platform.machine())
    if calls is None:
        sys.exit(f"add the system call numbers of {platform.machine()} to SYSTEM_CALLS first")
    if arguments[0] != INSIDE:
        os.execvp(
            "unshare",
            ["unshare", "--map-root-user", "--net", sys.executable, __file__, INSIDE, *arguments],
        )
    one_way, command = parse(arguments[1:])
    for cpu in os.sched_getaffinity(0):
        keep_awake(cpu)
    threading.Thread(target=delay_packets, args=(open_detour(), one_way), daemon=True).start()
    threading.Thread(target=delay_syncs, args=(intercept_syncs(calls),), daemon=True).start()
    return subprocess.call(command)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
