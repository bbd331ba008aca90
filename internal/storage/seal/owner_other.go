//go:build !unix

package seal

import (
	"io/fs"
	"os"
)

// chownLike does nothing, because this platform has no numeric file owners.
func chownLike(*os.File, fs.FileInfo) error { return nil }
