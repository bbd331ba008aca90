package membudget

import (
	"context"
	"io"
	"slices"

	"github.com/mcpraft/mcpraft/internal/net/bufpool"
)

// ReadAll appends the rest of source to first, up to limit bytes, and charges the memory to the
// budget. length is the declared size, or -1 if unknown. It guides allocation but is not trusted.
func ReadAll(ctx context.Context, m *Meter, first []byte, source io.Reader, length, limit int64) ([]byte, error) {
	if length > limit {
		return nil, tooLarge(length, limit)
	}
	data := first
	for {
		if len(data) == cap(data) {
			grown, err := grow(ctx, m, data, length, limit)
			if err != nil {
				return nil, err
			}
			data = grown
		}
		n, err := source.Read(data[len(data):cap(data)])
		data = data[:len(data)+n]
		if int64(len(data)) > limit {
			return nil, tooLarge(-1, limit)
		}
		if err == io.EOF {
			return data, nil
		}
		if err != nil {
			return data, err
		}
	}
}

// grow returns a copy of data with twice the capacity. Once 1/64 of the declared length has
// arrived, the copy has room for the full length.
func grow(ctx context.Context, m *Meter, data []byte, length, limit int64) ([]byte, error) {
	size := max(2*int64(cap(data)), InitialSize)
	if length > size && length <= 32*size {
		size = length + 1
	}
	size = min(size, limit+1)
	if size <= int64(cap(data)) {
		return nil, tooLarge(-1, limit)
	}
	if err := m.Acquire(ctx, size-int64(cap(data))); err != nil {
		return nil, err
	}
	grown := slices.Grow(bufpool.Messages.Get(int(size)), int(size))
	return append(grown[:0:size], data...), nil
}

// A TooLargeError reports a message that exceeds its size limit.
type TooLargeError struct {
	length int64 // declared size; -1 if unknown
	Limit  int64
}

func tooLarge(length, limit int64) error { return &TooLargeError{length, limit} }

func (e *TooLargeError) Error() string {
	return "the message exceeds the size limit"
}
