package outbound

import (
	"errors"
	"net/url"
)

// Cause strips the URL from an HTTP client error, so that the caller can report a redacted URL
// instead.
func Cause(err error) error {
	if e, ok := errors.AsType[*url.Error](err); ok {
		return e.Err
	}
	return err
}
