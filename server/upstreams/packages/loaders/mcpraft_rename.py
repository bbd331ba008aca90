"""Lets a Python program rename between two directories of one file system.

The private root directory of a sandbox has a separate mount for each, so the kernel responds with EXDEV.
"""

from __future__ import annotations

import errno
import os

plain_rename = os.rename


def remove(path: str) -> None:
    """Removes a file, a link or a directory, if it exists."""
    import shutil

    if os.path.isdir(path) and not os.path.islink(path):
        shutil.rmtree(path)
    elif os.path.lexists(path):
        os.remove(path)


def move(source: str, target: str) -> None:
    """Replaces target in one step, as a rename would."""
    import shutil  # most programs never get here

    name = ".mcpraft-" + os.urandom(16).hex()
    original = os.path.join(os.path.dirname(source), name)
    copy = os.path.join(os.path.dirname(target), name)
    plain_rename(source, original)  # fails if the program cannot remove the source
    try:
        if os.path.isdir(original) and not os.path.islink(original):
            shutil.copytree(original, copy, symlinks=True)
        else:
            shutil.copy2(original, copy, follow_symlinks=False)
        plain_rename(copy, target)
    except OSError:
        plain_rename(original, source)
        remove(copy)
        raise
    remove(original)


class Rename:
    """Replaces os.rename and os.replace. A function would become a method where pathlib stores it in a class."""

    def __call__(self, src: str, dst: str, *, src_dir_fd: int | None = None, dst_dir_fd: int | None = None) -> None:
        try:
            plain_rename(src, dst, src_dir_fd=src_dir_fd, dst_dir_fd=dst_dir_fd)
        except OSError as error:
            if error.errno != errno.EXDEV or src_dir_fd is not None or dst_dir_fd is not None:
                raise
            source, target = (os.path.abspath(os.fsdecode(path)) for path in (src, dst))
            if os.lstat(source).st_dev != os.stat(os.path.dirname(target)).st_dev:
                raise
            move(source, target)


def install() -> None:
    """Replaces the functions of the module os."""
    rename = Rename()
    rename.__name__ = "rename"  # for functools.wraps
    os.supports_dir_fd.add(rename)
    os.rename = rename
    os.replace = rename
