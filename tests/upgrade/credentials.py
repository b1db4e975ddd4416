#!/usr/bin/env python3
"""For scenario.sh: what only a connection that has logged in with a token can store.

usage: tests/upgrade/credentials.py HOST:PORT,... USER TOKEN

The CLI does not log in to nodes that require no login, so this speaks the protocol itself. It creates a sign-in of the
console, and a token that has TOKEN as its parent.
"""

import hashlib
import socket
import sys

HELLO, AUTH_TOKEN, TOKEN_CREATE, SIGN_IN_SET = 1, 6, 73, 81
TTL, VERSION_LOW, VERSION_HIGH, NAME, USER, TOKEN, HASH, CREDENTIAL = 13, 37, 38, 70, 172, 171, 181, 360


def pack(value):
    if isinstance(value, int):
        return b"\xce" + value.to_bytes(4, "big")
    kind, data = (b"\xd9", value.encode()) if isinstance(value, str) else (b"\xc4", value)
    return kind + bytes([len(data)]) + data


def succeeds(address, requests):
    host, port = address.rsplit(":", 1)
    with socket.create_connection((host, int(port)), 30) as connection, connection.makefile("rb") as file:
        for op, fields in requests:
            pairs = b"".join(pack(number) + pack(value) for number, value in fields.items())
            message = b"\x93\x01" + pack(op) + bytes([0x80 + len(fields)]) + pairs
            connection.sendall(len(message).to_bytes(4, "big") + message)
            if file.read(int.from_bytes(file.read(4), "big"))[2] != 0:  # the status follows the array's head and the id
                return False
    return True


def main(cluster, user, token):
    def digest(text):
        return hashlib.sha256(text.encode()).digest()

    requests = [
        (HELLO, {VERSION_LOW: 1, VERSION_HIGH: 1}),
        (AUTH_TOKEN, {TOKEN: token.encode()}),
        (SIGN_IN_SET, {USER: user, HASH: digest("a cookie"), CREDENTIAL: digest(token), TTL: 3600000}),
        (TOKEN_CREATE, {USER: user, NAME: "child", HASH: digest("a child token")}),
    ]
    return 0 if any(succeeds(address, requests) for address in cluster.split(",")) else "no node accepted the requests"


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
