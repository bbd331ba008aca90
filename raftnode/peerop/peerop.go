// Package peerop lists the operations between nodes, with their numbers and their classes.
// docs/format/peer.md describes each operation, and a test compares that page with the table.
//
// The package that owns an operation declares its types once, and uses that value on both sides:
//
//	var opUsage = peer.Op[usageRequest, []Use](peerop.LimitUsage)
//
//	node.Handle(opUsage.ServedBy(l.serveUsage))
//	uses, err := opUsage.Call(ctx, node, leader, usageRequest{...})
package peerop

import "fmt"

// Operations between nodes. A number is permanent, and is never reused.
var (
	// The peer port and raftnode.
	Ping      = row(0, shared)
	Hello     = row(1, shared)
	Join      = row(2, shared)
	Adopt     = row(3, shared)
	Invite    = row(4, shared)
	Forward   = row(5, shared)
	ReadIndex = row(6, shared)
	Term      = row(7, shared)
	Clock     = row(8, shared)
	Report    = row(9, shared)
	Change    = row(10, shared)
	Replica   = row(11, shared)
	Checks    = row(12, shared)
	Verdict   = row(13, shared)

	// Session streams.
	StreamRead    = row(256, transfers)
	StreamDeliver = row(257, control)
	CallCancel    = row(258, control)
	StreamListen  = row(259, control)
	StreamClose   = row(260, control)
	StreamAdopt   = row(261, transfers)
	SessionSeen   = row(262, shared)
	StreamRequest = row(263, transfers)

	// Placement.
	LeaseRenew = row(288, shared)
	ClaimPlace = row(289, transfers)

	// Processes and connections that another node holds.
	UpstreamOpen      = row(290, forwarded)
	UpstreamCall      = row(291, forwarded)
	UpstreamNotify    = row(292, forwarded)
	UpstreamListen    = row(293, forwarded)
	UpstreamEnd       = row(294, ends)
	UpstreamUpdate    = row(295, updates)
	UpstreamRequest   = row(296, forwarded)
	UpstreamChunk     = row(297, transfers)
	UpstreamProcesses = row(298, shared)
	UpstreamLog       = row(299, shared)
	UpstreamHealth    = row(300, shared)
	UpstreamProgress  = row(301, transfers)
	UpstreamReclaim   = row(302, shared)
	UpstreamIdle      = row(303, shared)
	UpstreamFollow    = row(433, forwarded)
	UpstreamFiles     = row(434, shared)
	HomeList          = row(437, transfers)
	HomeRead          = row(438, transfers)
	UpstreamHome      = row(439, shared)

	HomeMove    = row(440, transfers)
	HomeReceive = row(441, transfers)
	HomeChunk   = row(442, transfers)
	HomeRestore = row(443, transfers)
	HomeFind    = row(448, shared)

	HomeArchivePass  = row(445, shared)
	HomeArchiveCheck = row(446, shared)

	// The log archive.
	ArchiveEntries = row(304, shared)
	ArchiveFlush   = row(305, shared)
	ArchiveWorking = row(306, shared)
	ArchiveRules   = row(307, shared)

	// Others, in the order of their numbers.
	ListChanged        = row(312, shared)
	Denials            = row(313, shared)
	Challenged         = row(314, shared)
	ListRefresh        = row(315, shared)
	AuditStore         = row(320, shared)
	AuditVerify        = row(323, shared)
	AuditFind          = row(324, shared)
	AuditUsage         = row(325, shared)
	LimitSend          = row(328, shared)
	LimitUsage         = row(329, shared)
	FirewallFile       = row(336, shared)
	Metrics            = row(340, shared)
	AdminOperation     = row(342, shared)
	Posted             = row(356, ends)
	LargeCall          = row(357, ends)
	LargePart          = row(358, transfers)
	SessionRecord      = row(366, control)
	SessionPropose     = row(367, control)
	SessionPoll        = row(368, shared)
	SessionChanged     = row(369, shared)
	SessionList        = row(370, shared)
	Keys               = row(376, shared)
	CacheInvalidations = row(378, shared)
	CacheStatus        = row(379, shared)
	StateDirHash       = row(380, shared)
	GuardrailCounts    = row(381, shared)
	ProcessID          = row(382, shared)
	Handoff            = row(383, transfers)
	Settings           = row(384, shared)
	Reload             = row(385, shared)
	FailingUpstreams   = row(386, shared)
	Certificates       = row(387, shared)
	FlushUsage         = row(392, shared)
	LastResponses      = row(396, shared)
	IssuerKeys         = row(400, shared)
	Drain              = row(406, shared)
	Outcomes           = row(416, shared)
	Trial              = row(450, shared)
)

// A Class groups operations by what their handlers wait for. Each class has separate connections, so
// calls that hang delay no other class. An operation needs a class other than shared if clients
// determine how many of its calls are in flight.
type Class uint8

const (
	shared    Class = iota // uses the main connection
	control                // waits for nothing, or the disk
	forwarded              // waits for an upstream or a person, for a long time
	updates                // waits for a client that reads slowly
	transfers              // waits for memory, a stream's next event or a claim
	ends                   // waits for a process that stops, or a client's earlier messages
)

var classes = make(map[uint16]Class)

// row adds an operation to the table. It panics if the number is taken.
func row(number uint16, class Class) uint16 {
	if _, taken := classes[number]; taken {
		panic(fmt.Sprintf("peerop: two operations have the number %d", number))
	}
	classes[number] = class
	return number
}

// ClassOf returns the class of an operation, or 0, the main connection, for an unknown number.
func ClassOf(number uint16) Class { return classes[number] }
