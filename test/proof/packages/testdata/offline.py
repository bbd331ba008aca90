"""Sets up a new network and mount namespace in which only the given destinations exist, and runs a program.

    offline.py HOSTS_FILE HOST:PORT... -- PROGRAM ARGUMENTS

It listens at each destination, and sends the sockets over descriptor 3 to the test, which serves them.
"""

import fcntl
import os
import signal
import socket
import struct
import subprocess
import sys

SIOCSIFFLAGS = 0x8914
SIOCSIFADDR = 0x8916
IFF_UP = 1

# The namespace's own loopback interface gets this network, because some servers reject private addresses.
NETWORK = "192.31.196."


def start_loopback() -> None:
    with socket.socket() as control:
        fcntl.ioctl(control, SIOCSIFFLAGS, struct.pack("16sH22x", b"lo", IFF_UP))
        address = socket.inet_aton(NETWORK + "1")
        fcntl.ioctl(control, SIOCSIFADDR, struct.pack("16sH2x4s16x", b"lo:1", socket.AF_INET, address))


def main() -> None:
    separator = sys.argv.index("--")
    hosts_file, *destinations = sys.argv[1:separator]
    start_loopback()

    addresses = {"localhost": "127.0.0.1", "127.0.0.1": "127.0.0.1"}
    listeners = []
    for destination in destinations:
        host, _, port = destination.rpartition(":")
        address = addresses.setdefault(host, NETWORK + str(len(addresses)))
        listeners.append(socket.create_server((address, int(port))))
    with open(hosts_file, "w") as file:
        file.writelines(f"{address} {host}\n" for host, address in addresses.items())
    subprocess.run(["mount", "--bind", hosts_file, "/etc/hosts"], check=True)

    with socket.socket(fileno=3) as test:
        socket.send_fds(test, [b"."], [listener.fileno() for listener in listeners])
    for ignored in (signal.SIGPIPE, signal.SIGXFSZ):  # by Python
        signal.signal(ignored, signal.SIG_DFL)
    os.execvp(sys.argv[separator + 1], sys.argv[separator + 1 :])


main()
