"""Prints the first of several consecutive ports that are free on loopback: `free_ports.py COUNT`."""

import socket
import sys


def is_free(port: int) -> bool:
    with socket.socket() as listener:
        try:
            listener.bind(("127.0.0.1", port))
        except OSError:
            return False
    return True


count = int(sys.argv[1])
print(next(port for port in range(17100, 27100, 10) if all(is_free(port + more) for more in range(count))))
