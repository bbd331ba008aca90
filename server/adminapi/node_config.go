package adminapi

// ReloadConfigRequest makes nodes read their configuration files again. It carries no settings.
type ReloadConfigRequest struct {
	WriteOptions
	Node string `cbor:"10,keyasint,omitempty" query:"node"` // empty means every member
}

// A ConfigReload has the outcome of a reload on each node.
type ConfigReload struct {
	Nodes []NodeReload `cbor:"1,keyasint" json:"nodes"`
}

// A NodeReload is the outcome of a reload on one node.
type NodeReload struct {
	Node          string   `cbor:"1,keyasint" json:"node"`
	Changed       []string `cbor:"2,keyasint,omitempty" json:"changed,omitempty"`        // keys that took effect
	RestartNeeded []string `cbor:"3,keyasint,omitempty" json:"restart_needed,omitempty"` // the keys that did not take effect
	Error         string   `cbor:"4,keyasint,omitempty" json:"error,omitempty"`
	Invalid       bool     `cbor:"5,keyasint,omitempty" json:"invalid,omitempty"` // the error is in the node's files, and nothing changed
	Ignored       []string `cbor:"6,keyasint,omitempty" json:"ignored,omitempty"` // changed keys that apply only to a new cluster
}

// ConfigDiffRequest compares the settings with which the members are running. It needs no leader.
type ConfigDiffRequest struct{ ReadOptions }

// A ConfigDiff lists the settings that differ between nodes.
type ConfigDiff struct {
	Nodes       []string           `cbor:"1,keyasint" json:"nodes"` // the compared nodes
	Differences []ConfigDifference `cbor:"2,keyasint" json:"differences"`
	NotCompared map[string]string  `cbor:"3,keyasint,omitempty" json:"not_compared,omitempty"` // the reason for each other member
}

// A ConfigDifference is a key with its value on each node that has the key. Secrets are redacted.
type ConfigDifference struct {
	Key    string            `cbor:"1,keyasint" json:"key"`
	Values map[string]string `cbor:"2,keyasint" json:"values"` // the value on each node that has the key
}

func (*ReloadConfigRequest) About() Resource { return cluster }
func (*ConfigDiffRequest) About() Resource   { return cluster }
