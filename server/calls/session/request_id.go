package session

import (
	"hash/crc32"
	"math/rand/v2"
	"slices"
	"strconv"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// The ID of a server-to-client request is a positive 32-bit integer, because some clients return no other ID
// unchanged. Its low byte identifies the node that waits for the response (docs/format/ids.md). It needs no MAC,
// because it is looked up only among the requests of the sender's session.

// numericIDsSince is the cluster version from which every node can route such an ID.
const numericIDsSince = 8

// requestNumber returns the number with the given counter and node tag. Bit 30 separates it from the small
// IDs of the client's own requests.
func requestNumber(counter uint32, tag byte) uint64 {
	return 1<<30 | uint64(counter%(1<<22))<<8 | uint64(tag)
}

// tagOf returns the tag of a node, which is never 0. Two nodes can have the same tag.
func tagOf(node string) byte { return byte(crc32.ChecksumIEEE([]byte(node))%255) + 1 }

func (s *Sessions) newRequestNumber() uint64 { return requestNumber(s.asked.Add(1), tagOf(s.self)) }

// primingPing returns a ping that is sent only to give the client an event ID. No node waits for its response.
func primingPing() []byte {
	return mcp.Request(mcp.NumberID(int64(requestNumber(rand.Uint32(), 0))), mcp.Ping, nil).Bytes()
}

// requestID returns the ID under which the client of a session receives the request with the given number.
func (s *Sessions) requestID(session string, stream record.ID, number uint64) mcp.ID {
	if s.node.Meta().ClusterVersion >= numericIDsSince {
		return mcp.NumberID(int64(number))
	}
	t := token{kind: tokenRequest, node: s.self, stream: stream, sequence: number}
	return mcp.TextID(t.format(s.keys, session))
}

// locateRequest returns the nodes that can have sent a request under id, and the request's address there.
// The stream is zero if the number alone identifies the request.
func (s *Sessions) locateRequest(session string, id mcp.ID) (nodes []string, stream record.ID, number uint64) {
	if number, err := strconv.ParseUint(string(id.Number()), 10, 31); err == nil {
		nodes = append([]string{s.self}, s.OtherNodes()...)
		return slices.DeleteFunc(nodes, func(node string) bool { return tagOf(node) != byte(number) }), stream, number
	}
	text, _ := id.Text()
	if t, ok := parseToken(s.keys, session, text); ok && t.kind == tokenRequest && t.sequence != 0 {
		return []string{t.node}, t.stream, t.sequence
	}
	return nil, stream, 0
}
