package hometar

import (
	"archive/tar"
	"fmt"
	"hash"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// Limits of a home.
const (
	MaxBytes = 32 << 30  // in all regular files
	MaxFiles = 1_000_000 // including directories and links

	maxDepth = 128 // of nested directories
)

// Names of the top-level entries of a stream, in their order.
const (
	versionName  = "mcpraft-home-1"
	homeName     = "home"
	cacheName    = "cache"
	checksumName = "sha256"
)

const bufferBytes = 256 << 10

// Dirs names the directories of one home.
type Dirs struct {
	Home  string
	Cache string // "" unless the package cache has a server's data
}

// A Size counts the contents of a home.
type Size struct {
	Bytes int64 `cbor:"1,keyasint,omitempty"`
	Files int64 `cbor:"2,keyasint,omitempty"`
}

// add counts an entry with the given number of bytes, unless s would then exceed limit.
func (s *Size) add(bytes int64, limit Size) error {
	if s.Files >= limit.Files {
		return fault.New(fault.TooLarge, "it has more than %d files", limit.Files)
	}
	if bytes > limit.Bytes-s.Bytes {
		return fault.New(fault.TooLarge, "its files have more than %s", formatLimit(limit.Bytes))
	}
	s.Files++
	s.Bytes += bytes
	return nil
}

func formatLimit(bytes int64) string {
	if bytes == MaxBytes {
		return fmt.Sprintf("%d GiB", MaxBytes>>30)
	}
	return fmt.Sprintf("%d bytes", bytes)
}

func errTooDeep() error {
	return fault.New(fault.TooLarge, "it has more than %d levels of directories", maxDepth)
}

// hashHeader adds to sum the fields of an entry that a reader uses.
func hashHeader(sum hash.Hash, h *tar.Header) {
	fmt.Fprintf(sum, "%c %o %d %d %d %s\x00%s\x00", h.Typeflag, h.Mode, h.Size, h.ModTime.Unix(), h.ModTime.Nanosecond(), h.Name, h.Linkname)
}
