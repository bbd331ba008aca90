// Package blob stores archived data as named objects in a local directory or an S3 bucket. Call
// [OpenFolder] or [OpenS3] to get a [Store], and [Probe] to check that it works.
//
// Every Store guarantees that writes are atomic, that an object is durable when Put returns, and
// that listings are sorted. Package blobtest checks each implementation against this contract.
//
// The package does not interpret, compress or encrypt the data (see internal/storage/seal), and it holds
// only the credentials for its destination. It is the only package that imports the object storage
// library.
//
// # Errors
//
// Errors have an internal/fault kind:
//   - NotFound: the object does not exist.
//   - Conflict: the object exists and the condition was IfAbsent.
//   - Forbidden, Unauthenticated: the destination rejected the credentials.
//   - Overloaded: the destination is throttling requests.
//   - Unreachable: there was no response, or the connection broke.
//   - Invalid: a name or setting is invalid.
//   - Unsupported: the destination lacks a required feature.
//
// Callers may retry retryable kinds. The S3 store has already retried a few times.
package blob

import (
	"context"
	"io"
	"iter"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// A Store holds objects by name. All methods are safe for concurrent use and return when their
// context is done. Names must satisfy [ValidName]. An object's name cannot also be a directory: "a"
// and "a/b" cannot both exist.
type Store interface {
	// Put stores the contents of body under name. Readers see either the whole object or the
	// previous state, even after a crash. If reading body fails, Put stores nothing and returns
	// that error unchanged. A Conflict may mean that the caller's earlier attempt succeeded but its
	// response was lost.
	Put(ctx context.Context, name string, body io.Reader, when Condition) error

	// Get returns a reader for the part of an object within r. The caller must close the reader. A
	// range that extends past the end of the object is truncated. If the reader returns io.EOF, the
	// data was complete.
	Get(ctx context.Context, name string, r Range) (io.ReadCloser, error)

	// Stat returns the size and modification time of an object.
	Stat(ctx context.Context, name string) (Info, error)

	// List yields the objects whose names start with prefix and sort after the name after, in
	// bytewise order. It stops at the first error. It may or may not observe concurrent writes and
	// deletions.
	List(ctx context.Context, prefix, after string) iter.Seq2[Info, error]

	// Delete removes an object. It is not an error if the object does not exist.
	Delete(ctx context.Context, name string) error

	// String returns a human-readable location that contains no secrets.
	String() string
}

// A Condition controls whether Put may overwrite an object.
type Condition uint8

const (
	Replace  Condition = iota // overwrite any existing object
	IfAbsent                  // fail with Conflict if the object exists; one concurrent caller wins
)

// A Range selects part of an object, in bytes. The zero Range selects the whole object.
type Range struct {
	Offset int64 // if at or past the end, nothing is read
	Length int64 // 0 means to the end
}

// An Info describes a stored object.
type Info struct {
	Name     string
	Size     int64     // bytes
	Modified time.Time // according to the store's clock
}

// MaxName is the maximum length of an object name in bytes.
const MaxName = 512

// ValidName returns an error if name is not a valid object name. A name is one or more parts
// separated by "/". Each part consists of letters, digits, "-", "_" and ".", and must not start
// with ".". Such a name means the same in every store and cannot escape a directory.
func ValidName(name string) error {
	if len(name) > MaxName {
		return fault.New(fault.Invalid, "object name has %d bytes, the limit is %d", len(name), MaxName)
	}
	for part := range strings.SplitSeq(name, "/") {
		if part == "" || part[0] == '.' || strings.ContainsFunc(part, notInName) {
			return fault.New(fault.Invalid, "invalid object name %q", name)
		}
	}
	return nil
}

func notInName(r rune) bool {
	return !(r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || strings.ContainsRune("-_.", r))
}

// ReadAll reads an object of at most limit bytes.
func ReadAll(ctx context.Context, s Store, name string, limit int64) (_ []byte, err error) {
	body, err := s.Get(ctx, name, Range{Length: limit + 1})
	if err != nil {
		return nil, err
	}
	defer body.Close()
	b, err := io.ReadAll(body)
	if err == nil && int64(len(b)) > limit {
		err = fault.New(fault.TooLarge, "%s is larger than %d bytes", name, limit)
	}
	return b, err
}

func notFound(s Store, name string) error {
	return fault.New(fault.NotFound, "object %[2]s not found in %[1]s", s, name)
}

func exists(s Store, name string) error {
	return fault.New(fault.Conflict, "object %[2]s already exists in %[1]s", s, name)
}
