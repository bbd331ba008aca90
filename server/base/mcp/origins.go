package mcp

// WithOrigins returns the request or notification m with the calls that can have caused it, because they
// were in flight on its stream when it arrived. The values are opaque, and are not part of the wire form.
func (m *Message) WithOrigins(calls []any) *Message {
	if len(calls) == 0 && m.origins == nil {
		return m
	}
	out := *m
	if out.origins = nil; len(calls) > 0 {
		out.origins = &calls
	}
	return &out
}

// Origins returns the calls that WithOrigins has set.
func (m *Message) Origins() []any {
	if m.origins == nil {
		return nil
	}
	return *m.origins
}
