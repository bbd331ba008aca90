"""Runs a program under the restrictions of a systemd unit, without systemd.

    unit.py UNIT DROP_IN -- PROGRAM ARGUMENTS

It applies SystemCallFilter, SystemCallErrorNumber, SystemCallArchitectures, RestrictNamespaces,
RestrictAddressFamilies, RestrictSUIDSGID, NoNewPrivileges and UMask. Like systemd, it uses libseccomp.
"""

import ctypes
import errno
import os
import signal
import socket
import stat
import subprocess
import sys

ALLOW = 0x7FFF0000
ERRNO = 0x00050000
MASKED_EQUAL = 7
NO_NEW_PRIVILEGES = 3  # SCMP_FLTATR_CTL_NNP

# The flags of clone.
NAMESPACES = {
    "cgroup": 0x02000000,
    "ipc": 0x08000000,
    "mnt": 0x00020000,
    "net": 0x40000000,
    "pid": 0x20000000,
    "time": 0x00000080,
    "user": 0x10000000,
    "uts": 0x04000000,
}

# The position of the mode among the arguments of each system call.
MODES = {"chmod": 1, "fchmod": 1, "fchmodat": 2, "mkdir": 1, "mkdirat": 2, "mknod": 1, "mknodat": 2, "creat": 1}

Settings = dict[str, list[str]]

seccomp = ctypes.CDLL("libseccomp.so.2")
seccomp.seccomp_init.restype = ctypes.c_void_p


class Comparison(ctypes.Structure):
    """A struct scmp_arg_cmp."""

    _fields_ = [("argument", ctypes.c_uint), ("op", ctypes.c_int), ("mask", ctypes.c_uint64), ("value", ctypes.c_uint64)]


def equals(argument: int, value: int) -> Comparison:
    return Comparison(argument, MASKED_EQUAL, 0xFFFFFFFF, value)


def has_flag(argument: int, flag: int) -> Comparison:
    return Comparison(argument, MASKED_EQUAL, flag, flag)


def check(result: int, action: str) -> None:
    if result < 0:
        sys.exit(f"cannot {action}: {os.strerror(-result)}")


class Filter:
    """A seccomp filter for the native architecture."""

    def __init__(self, default: int) -> None:
        self.context = ctypes.c_void_p(seccomp.seccomp_init(ctypes.c_uint32(default)))

    def add(self, name: str, action: int, *when: Comparison) -> None:
        number = seccomp.seccomp_syscall_resolve_name(name.encode())
        if number < 0:  # a system call of another architecture
            return
        comparisons = (Comparison * len(when))(*when)
        result = seccomp.seccomp_rule_add_array(self.context, ctypes.c_uint32(action), number, len(when), comparisons)
        check(result, f"add a rule for {name}")

    def load(self) -> None:
        check(seccomp.seccomp_attr_set(self.context, NO_NEW_PRIVILEGES, 1), "set NoNewPrivileges")
        check(seccomp.seccomp_load(self.context), "load a filter")


def read_settings(paths: list[str]) -> Settings:
    """Returns the words of each key. Lines with the same key add up, unless one of them is a Boolean."""
    settings: Settings = {}
    for path in paths:
        with open(path) as file:
            for line in file:
                key, found, value = line.strip().partition("=")
                if not found or key.startswith("#"):
                    continue
                earlier = settings.get(key, [])
                if earlier in (["yes"], ["no"]) or value in ("yes", "no", ""):
                    earlier = []
                settings[key] = earlier + value.split()
    return settings


def expand(names: list[str]) -> set[str]:
    """Returns the system calls in a list that can have groups."""
    calls = {name for name in names if not name.startswith("@")}
    groups = [name for name in names if name.startswith("@")]
    if not groups:
        return calls
    listing = subprocess.run(["systemd-analyze", "syscall-filter", *groups], capture_output=True, text=True, check=True)
    members = [line.strip() for line in listing.stdout.splitlines() if line.startswith(" ")]
    return calls | expand([member for member in members if not member.startswith("#")])


def restrict_namespaces(allowed: list[str]) -> Filter:
    rules = Filter(ALLOW)
    rules.add("clone3", ERRNO | errno.ENOSYS)
    rules.add("setns", ERRNO | errno.EPERM, equals(1, 0))
    for name, flag in NAMESPACES.items():
        if name not in allowed:
            rules.add("unshare", ERRNO | errno.EPERM, has_flag(0, flag))
            rules.add("clone", ERRNO | errno.EPERM, has_flag(0, flag))
            rules.add("setns", ERRNO | errno.EPERM, has_flag(1, flag))
    return rules


def restrict_address_families(allowed: list[str]) -> Filter:
    rules = Filter(ALLOW)
    numbers = {getattr(socket, name) for name in allowed}
    for family in range(64):
        if family not in numbers:
            rules.add("socket", ERRNO | errno.EAFNOSUPPORT, equals(0, family))
    return rules


def restrict_suid_sgid() -> Filter:
    rules = Filter(ALLOW)
    rules.add("openat2", ERRNO | errno.ENOSYS)
    for bit in (stat.S_ISUID, stat.S_ISGID):
        for name, position in MODES.items():
            rules.add(name, ERRNO | errno.EPERM, has_flag(position, bit))
        rules.add("open", ERRNO | errno.EPERM, has_flag(1, os.O_CREAT), has_flag(2, bit))
        rules.add("openat", ERRNO | errno.EPERM, has_flag(2, os.O_CREAT), has_flag(3, bit))
    return rules


def restrict_system_calls(names: list[str], error: str) -> Filter:
    rules = Filter(ERRNO | errno.ENOSYS)  # for calls that are newer than systemd
    allowed = expand(["@default", *names])
    for name in allowed:
        rules.add(name, ALLOW)
    for name in expand(["@known"]) - allowed:
        rules.add(name, ERRNO | getattr(errno, error))
    return rules


def main() -> None:
    separator = sys.argv.index("--")
    settings = read_settings(sys.argv[1:separator])
    expected = {"NoNewPrivileges": "yes", "RestrictSUIDSGID": "yes", "SystemCallArchitectures": "native"}
    for key, value in expected.items():
        if settings.get(key) != [value]:
            sys.exit(f"cannot simulate a unit without {key}={value}")
    for key in ("RestrictNamespaces", "RestrictAddressFamilies", "SystemCallFilter"):
        if any(word == "no" or word.startswith("~") for word in settings[key]):
            sys.exit(f"cannot simulate {key}: it must list what is allowed")

    filters = [
        restrict_namespaces(settings["RestrictNamespaces"]),
        restrict_address_families(settings["RestrictAddressFamilies"]),
        restrict_suid_sgid(),
        restrict_system_calls(settings["SystemCallFilter"], settings["SystemCallErrorNumber"][0]),
    ]
    os.umask(int(settings["UMask"][0], 8))
    signal.signal(signal.SIGXFSZ, signal.SIG_DFL)  # Python ignores it
    for rules in filters:
        rules.load()
    os.execv(sys.argv[separator + 1], sys.argv[separator + 1 :])


main()
