//go:build !linux

package blob

import "errors"

func renameNew(string, string) error { return errors.ErrUnsupported }
