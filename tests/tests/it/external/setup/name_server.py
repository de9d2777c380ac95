"""A name server on loopback, which answers from the lines `ADDRESS NAME` in /etc/zone."""

import ipaddress
import socket
import struct
from pathlib import Path

HEADER = 12
TYPES = {4: 1, 6: 28}
NO_SUCH_NAME = 3


def respond(query: bytes) -> bytes:
    end = query.index(0, HEADER)
    (wanted,) = struct.unpack_from("!H", query, end + 1)
    addresses = []
    for line in Path("/etc/zone").read_text().splitlines():
        address, name = line.split()
        if b"".join(bytes([len(label)]) + label.encode() for label in name.split(".")) == query[HEADER:end]:
            addresses.append(ipaddress.ip_address(address))
    found = [it.packed for it in addresses if TYPES[it.version] == wanted]
    flags = 0x8180 | (0 if addresses else NO_SUCH_NAME)
    header = query[:2] + struct.pack("!5H", flags, 1, len(found), 0, 0)
    answers = (struct.pack("!3HIH", 0xC000 | HEADER, wanted, 1, 1, len(it)) + it for it in found)
    return header + query[HEADER : end + 5] + b"".join(answers)


with socket.socket(type=socket.SOCK_DGRAM) as server:
    server.bind(("127.0.0.1", 53))
    while True:
        received, client = server.recvfrom(512)
        server.sendto(respond(received), client)
