package sse

import (
	"math/bits"
	"sync"
)

const (
	idleBuffer  = 512     // bytes that a Reader holds between events
	firstBuffer = 8 << 10 // the smallest pooled buffer; each further size is twice the previous one
	pooledSizes = 10      // so the largest pooled buffer has 4 MiB
)

// pools holds unused buffers by size. The garbage collector frees those that stay unused.
var pools [pooledSizes]sync.Pool

// poolFor returns the pool for buffers of a size, or nil if they are too large to pool.
func poolFor(size int) *sync.Pool {
	if i := bits.Len(uint(size/firstBuffer)) - 1; i < pooledSizes {
		return &pools[i]
	}
	return nil
}

// getBuffer returns a buffer with arbitrary contents. Size is firstBuffer times a power of two.
func getBuffer(size int) *[]byte {
	if pool := poolFor(size); pool != nil {
		if b, ok := pool.Get().(*[]byte); ok {
			return b
		}
	}
	return new(make([]byte, size))
}

// putBuffer releases a buffer from getBuffer.
func putBuffer(b *[]byte) {
	if pool := poolFor(len(*b)); pool != nil {
		pool.Put(b)
	}
}
