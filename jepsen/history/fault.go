package history

import "time"

// RollingRestart is the name of the fault that stops and starts each node gracefully.
const RollingRestart = "rolling-restart"

// Names of the tenant faults, in which one user's stdio server uses up a resource of its node.
const (
	FillHome    = "fill-home"
	LeakThreads = "leak-threads"
)

// IsTenantFault reports whether name is FillHome or LeakThreads.
func IsTenantFault(name string) bool { return name == FillHome || name == LeakThreads }

// A Fault is something that the nemesis did.
type Fault struct {
	Name   string `json:"name"`
	Detail string `json:"detail,omitempty"` // to whom, and how much
	Began  int64  `json:"began"`
	Ended  int64  `json:"ended"`
	Whole  int64  `json:"whole"` // when every node was ready again; 0: it did not become so in time

	// Down are nodes that did not run, or had reason not to serve, until Whole.
	Down []string `json:"down,omitempty"`
	// Shifted are the nodes whose clocks were wrong until Ended.
	Shifted []string `json:"shifted,omitempty"`
	// Isolated is a leader that reached no other node from Cut until Healed.
	Isolated string `json:"isolated,omitempty"`
	Cut      int64  `json:"cut,omitempty"`
	Healed   int64  `json:"healed,omitempty"`
	Flood    *Flood `json:"flood,omitempty"`

	// Proof is what shows that the fault was real; Void says that nothing did.
	Proof string `json:"proof,omitempty"`
	Void  bool   `json:"void,omitempty"`
}

// A Flood is what an overload did to the nodes.
type Flood struct {
	Elections int64 `json:"elections"`  // -1: nobody said who leads
	Before    int64 `json:"before_kib"` // resident memory of the largest node
	Most      int64 `json:"most_kib"`   // the same, at its highest while it lasted
}

// A Reign begins when a majority says that Node leads; "" if no majority agrees.
type Reign struct {
	From int64  `json:"from"`
	Node string `json:"node"`
}

// A Run is what was run, and under which conditions.
type Run struct {
	Command  string            `json:"command"`
	Seed     uint64            `json:"seed"`
	Began    time.Time         `json:"began"`
	Took     time.Duration     `json:"took_ns"` // load and faults, without start and end
	Nodes    []string          `json:"nodes"`
	Clients  int               `json:"clients"`
	Network  string            `json:"network"`
	Disks    string            `json:"disks"`
	Version  string            `json:"version"`  // of the binary under test
	Commit   string            `json:"commit"`   // of the sources; -dirty: changed since
	Lease    time.Duration     `json:"lease_ns"` // a leader that no majority answers for so long steps down
	Skewed   bool              `json:"skewed"`   // it is a test build whose time.Now can be shifted
	Host     string            `json:"host"`     // processors, kernel, Go
	Load     string            `json:"load"`     // of the machine, before
	Settings map[string]string `json:"settings"`
	Left     []string          `json:"left_out"` // faults that could not be done here, and why
	Problems []string          `json:"problems"` // contradictions seen while it ran
	Leaders  []Reign           `json:"leaders"`
}
