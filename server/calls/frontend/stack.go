package frontend

// callStack is the frame size that makes the runtime grow a stack to the 32 KiB that a tool call
// needs.
const callStack = 20 << 10

// growStack grows the stack of a new goroutine in one step, while it has few frames. net/http
// starts a goroutine for each HTTP/2 request, and copying its stack at each doubling takes about a
// tenth of the CPU time of a call. Callers pass false, so that the frame is reserved but not cleared.
//
//go:noinline
func growStack(use bool) {
	if use {
		var frame [callStack]byte
		keepFrame(frame[:])
	}
}

//go:noinline
func keepFrame([]byte) {}
