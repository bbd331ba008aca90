package durable

import (
	"errors"
	"syscall"
)

// IsFull reports whether err means that a file system has no free blocks or inodes, or that a quota is used up.
func IsFull(err error) bool { return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) }
