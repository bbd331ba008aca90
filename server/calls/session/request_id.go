package session

import (
	"hash/crc32"
	"math/rand/v2"
	"slices"
	"strconv"

	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// The ID of a server-to-client request is a positive 32-bit integer, because some clients return no other ID
// unchanged. Its low byte identifies the node that waits for the response (docs/format/ids.md). It needs no MAC,
// because it is looked up only among the requests of the sender's session.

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

// locateRequest returns the nodes that can have sent a request under id, and the request's number.
func (s *Sessions) locateRequest(id mcp.ID) (nodes []string, number uint64) {
	number, err := strconv.ParseUint(string(id.Number()), 10, 31)
	if err != nil {
		return nil, 0
	}
	nodes = append([]string{s.self}, s.OtherNodes()...)
	return slices.DeleteFunc(nodes, func(node string) bool { return tagOf(node) != byte(number) }), number
}
