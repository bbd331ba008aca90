"""Lets a Python program rename a file between two directories of one file system.

The private root directory of a sandbox has a separate mount for each, so the kernel responds with EXDEV.
"""

from __future__ import annotations

import errno
import os
import stat

plain_rename = os.rename


def can_copy(source: str, target: str) -> bool:
    """Reports whether a copy of source equals a rename. Later writes to an open file would miss the copy."""
    import fcntl  # most programs never get here

    try:
        file = os.lstat(source)
        if not stat.S_ISREG(file.st_mode) or file.st_dev != os.stat(os.path.dirname(target)).st_dev:
            return False
        with open(source, "rb") as probe:
            fcntl.fcntl(probe, fcntl.F_SETLEASE, fcntl.F_WRLCK)  # fails if any process has the file open
    except OSError:
        return False
    return True


def move(source: str, target: str) -> None:
    """Replaces target in one step, as a rename would."""
    import shutil

    name = ".mcpraft-" + os.urandom(16).hex()
    original = os.path.join(os.path.dirname(source), name)
    copy = os.path.join(os.path.dirname(target), name)
    plain_rename(source, original)  # fails if the program cannot remove the source
    try:
        shutil.copy2(original, copy)
        with open(copy, "rb") as written:  # a careful program has done this for the source
            os.fsync(written.fileno())
        plain_rename(copy, target)
    except OSError:
        plain_rename(original, source)
        if os.path.exists(copy):
            os.remove(copy)
        raise
    os.remove(original)


class Rename:
    """Replaces os.rename and os.replace. A function would become a method where pathlib stores it in a class."""

    def __call__(self, src: str, dst: str, *, src_dir_fd: int | None = None, dst_dir_fd: int | None = None) -> None:
        try:
            plain_rename(src, dst, src_dir_fd=src_dir_fd, dst_dir_fd=dst_dir_fd)
        except OSError as error:
            if error.errno != errno.EXDEV or src_dir_fd is not None or dst_dir_fd is not None:
                raise
            source, target = (os.path.abspath(os.fsdecode(path)) for path in (src, dst))
            if not can_copy(source, target):
                raise
            move(source, target)


def install() -> None:
    """Replaces the functions of the module os."""
    rename = Rename()
    rename.__name__ = "rename"  # for functools.wraps
    os.supports_dir_fd.add(rename)
    os.rename = rename
    os.replace = rename
