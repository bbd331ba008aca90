package peer

import "context"

// A Class is a group of calls with separate connections to each node, and so with separate call
// slots, buffers and write queues. Only the caller knows the class. Class 0 uses the main connection.
type Class uint8

// bufferedBodies is the size of a connection's buffers, in multiples of Limits.MaxBody.
const bufferedBodies = 4

// classKey identifies one of the two links of a class.
type classKey struct {
	class Class

	// large is set for requests that exceed one slot's share of the receiver's buffer. The other
	// requests cannot fill that buffer, however long their handlers run.
	large bool
}

// connectionFor returns the connection for a request of size bytes. l is the main link, which alone
// determines whether the node is reachable. Its connection also carries a class that cannot connect,
// for example because a certificate has expired or no file descriptor is free.
func (l *link) connectionFor(ctx context.Context, class Class, size int) (*connection, error) {
	main, err := l.connection(ctx)
	if err != nil || class == 0 {
		return main, err
	}
	limits := &l.port.o.Limits
	key := classKey{class: class, large: size > bufferedBodies*limits.MaxBody/limits.MaxInFlight}
	if c, err := l.classLink(key).connection(ctx); err == nil {
		return c, nil
	}
	return main, nil
}

func (l *link) classLink(key classKey) *link {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.classes[key] == nil {
		l.classes[key] = &link{port: l.port, node: l.node, class: key.class, kick: make(chan struct{}, 1)}
	}
	return l.classes[key]
}
