package record

import "time"

// Limits on a Call.
const (
	MaxRequestID = 256 // bytes of JSON
	MaxEventID   = 1 << 10
	CallTTL      = time.Hour // since the last update
)

// A Call records an in-flight client request at an upstream, so that another node can fetch the
// response if the node that sent the request fails.
type Call struct {
	ID              ID      `cbor:"1,keyasint"`            // ID of the stream that the client is waiting on
	Session         string  `cbor:"2,keyasint"`            // the client's session ID
	RequestID       []byte  `cbor:"3,keyasint"`            // the client's JSON-RPC ID, as JSON
	Alias           string  `cbor:"4,keyasint"`            // upstream alias
	Protocol        string  `cbor:"5,keyasint,omitempty"`  // protocol version negotiated with the upstream
	UpstreamSession []byte  `cbor:"6,keyasint,omitempty"`  // sealed
	UpstreamRequest []byte  `cbor:"7,keyasint,omitempty"`  // the JSON-RPC ID sent to the upstream, as JSON
	LastEventID     []byte  `cbor:"8,keyasint"`            // latest event ID on the upstream's stream
	Expires         LogTime `cbor:"9,keyasint,omitempty"`  // set when applied
	Request         []byte  `cbor:"10,keyasint,omitempty"` // the client's request, sealed; see docs/format/tasks.md
}

// MaxCallRequest is the maximum size in bytes of Call.Request before it is sealed.
const MaxCallRequest = 8 << 10

// Validate reports every error in c.
func (c *Call) Validate() error {
	p := problems{noun: "call"}
	if c.ID.IsZero() {
		p.missing("id")
	}
	p.sessionID("session", c.Session)
	bytes := func(field string, value []byte, limit int, required bool) {
		if len(value) > limit || required && len(value) == 0 {
			p.add(field, "has %d bytes, must have at most %d", len(value), limit)
		}
	}
	bytes("request_id", c.RequestID, MaxRequestID, true)
	p.name("alias", c.Alias, MaxAlias)
	p.text("protocol", c.Protocol, MaxProtocol, false)
	bytes("upstream_session", c.UpstreamSession, MaxSealed, false)
	bytes("upstream_request", c.UpstreamRequest, MaxRequestID, false)
	bytes("last_event_id", c.LastEventID, MaxEventID, true)
	bytes("request", c.Request, MaxCallRequest+sealBytes, false)
	return p.err()
}
