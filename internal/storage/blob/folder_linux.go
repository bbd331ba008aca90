package blob

import "golang.org/x/sys/unix"

// renameNew renames a file, failing if the target exists. Some file systems without hard links
// support this: FAT, many Windows file servers and many user-space file systems.
func renameNew(from, to string) error {
	return unix.Renameat2(unix.AT_FDCWD, from, unix.AT_FDCWD, to, unix.RENAME_NOREPLACE)
}
