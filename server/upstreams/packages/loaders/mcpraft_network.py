"""Sends every TCP connection and name lookup of a Python program through the proxy of its sandbox.

That covers the clients that ignore HTTPS_PROXY, such as aiohttp. Package egress describes the requests.
"""

from __future__ import annotations

import errno
import os
import socket

PROXY_HOST = "127.0.0.1"
PROXY_PORT = int(os.environ.get("MCPRAFT_PROXY_PORT", "0"))
TIMEOUT = 30  # seconds, for the proxy to accept a connection or to respond

# These functions of the C module bypass the replacements, and the encryption of an SSLSocket.
plain_connect = socket.SocketType.connect
plain_sendall = socket.SocketType.sendall
plain_getaddrinfo = socket.getaddrinfo


def ask(path: str, **query: object) -> str:
    """Returns the proxy's response, or raises ConnectionRefusedError with its reason."""
    from urllib.parse import urlencode  # most programs never get here

    connection = socket.SocketType()
    response = b""
    try:
        connection.settimeout(TIMEOUT)
        connection.connect((PROXY_HOST, PROXY_PORT))
        connection.sendall(f"GET {path}?{urlencode(query)} HTTP/1.0\r\n\r\n".encode())
        while data := connection.recv(4096):
            response += data
    finally:
        connection.close()
    head, _, body = response.decode().partition("\r\n\r\n")
    if not head.startswith("HTTP/1.0 200 "):
        raise ConnectionRefusedError(errno.ECONNREFUSED, body.strip())
    return body.strip()


def is_remote_name(host: str | bytes | None) -> bool:
    """Reports whether host needs a lookup that only the proxy can make."""
    if not host or host in ("localhost", b"localhost"):
        return False
    try:
        plain_getaddrinfo(host, None, flags=socket.AI_NUMERICHOST)
    except socket.gaierror:
        return True
    return False


def encode(host: str | bytes) -> bytes:
    """Returns the ASCII form of a host."""
    return host.encode("idna") if isinstance(host, str) else host


def explain(host: str | bytes, port: object, error: OSError) -> socket.gaierror:
    """Returns the error of a failed lookup. The proxy records a denial only for a destination with a port."""
    if str(port).isdigit() and port != 0:
        try:
            ask("/route", host=encode(host), port=port)
        except OSError as denial:
            error = denial
    return socket.gaierror(socket.EAI_NONAME, error.strerror)


def getaddrinfo(host: str | bytes | None, port: object, family: int = 0, type: int = 0, proto: int = 0, flags: int = 0) -> list:
    """Replaces socket.getaddrinfo. The proxy comes first, because it must know the name of an address."""
    if flags & socket.AI_NUMERICHOST or not is_remote_name(host):
        return plain_getaddrinfo(host, port, family, type, proto, flags)
    try:
        addresses = ask("/lookup", host=encode(host)).split()
    except OSError as error:
        try:
            return plain_getaddrinfo(host, port, family, type, proto, flags)
        except socket.gaierror:
            raise explain(host, port, error) from None
    found = [entry for address in addresses for entry in plain_getaddrinfo(address, port, 0, type, proto)]
    found = [entry for entry in found if family in (0, entry[0])]
    if not found:
        raise socket.gaierror(socket.EAI_NONAME, "the host has no address of this family")
    return found


def gethostbyname(host: str) -> str:
    """Replaces socket.gethostbyname."""
    return getaddrinfo(host or "0.0.0.0", None, socket.AF_INET)[0][4][0]


def connect(self: socket.socket, address: tuple) -> None:
    """Replaces socket.connect. It does not wait for the destination, so it suits an event loop."""
    is_tcp = self.family in (socket.AF_INET, socket.AF_INET6) and self.type == socket.SOCK_STREAM
    tunnel = ""
    if is_tcp and tuple(address[:2]) != (PROXY_HOST, PROXY_PORT):
        tunnel = ask("/route", host=encode(address[0] or "localhost"), port=address[1])
    if not tunnel:
        plain_connect(self, address)
        return
    prefix = "::ffff:" if self.family == socket.AF_INET6 else ""
    timeout = self.gettimeout()
    self.settimeout(TIMEOUT)
    try:
        plain_connect(self, (prefix + PROXY_HOST, PROXY_PORT))
        plain_sendall(self, f"{tunnel}\r\n\r\n".encode())
    finally:
        self.settimeout(timeout)


def connect_ex(self: socket.socket, address: tuple) -> int:
    """Replaces socket.connect_ex."""
    try:
        connect(self, address)
    except OSError as error:
        return error.errno or errno.ETIMEDOUT
    return 0


def install() -> None:
    """Replaces the functions of the module socket, if the sandbox has a proxy."""
    if PROXY_PORT:
        socket.getaddrinfo = getaddrinfo
        socket.gethostbyname = gethostbyname
        socket.socket.connect = connect
        socket.socket.connect_ex = connect_ex
