// Package bufpool reuses the buffers of large messages. The garbage collector frees those that stay unused.
package bufpool

import (
	"math/bits"
	"sync"
)

// Min is the length of the smallest pooled buffer.
const Min = 8 << 10

// A Pool holds unused buffers of less than 8 MiB, in classes by the length of their last use. The zero value is ready for use.
type Pool struct{ classes [10]sync.Pool }

// Messages is the pool for the bytes of received messages. Only some of those buffers return to it.
var Messages Pool

func (p *Pool) class(size int) *sync.Pool {
	if i := bits.Len(uint(size/Min)) - 1; i >= 0 && i < len(p.classes) {
		return &p.classes[i]
	}
	return nil
}

// Get returns an empty buffer with room for size bytes and at most about twice as many, or nil if there is none.
func (p *Pool) Get(size int) []byte {
	if class := p.class(size); class != nil {
		if b, ok := class.Get().(*[]byte); ok && cap(*b) >= size {
			return *b
		}
	}
	return nil
}

// Put makes b available to Get. No slice of b can be used afterward.
func (p *Pool) Put(b []byte) {
	if class := p.class(len(b)); class != nil {
		class.Put(new(b[:0]))
	}
}
