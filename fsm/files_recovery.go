package fsm

import (
	"maps"
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// markHomes ends the transfers of a recovered state, whose nodes no longer run them, and applies c.Homes.
func (c Merge) markHomes(t *tx, restored *View) error {
	if t.meta.ClusterVersion < HomeArchivesSince {
		return nil
	}
	keys := make(map[string]bool)
	for kv, err := range restored.scan(tableFiles.key(0), prefixEnd(tableFiles.key(0))) {
		if err != nil {
			return err
		}
		keys[string(kv.key)] = true
	}
	for _, later := range c.Later {
		for key := range later.tables[tableFiles] { // order: the keys are sorted below
			keys[key] = true
		}
	}
	t.action = ""
	for _, key := range slices.Sorted(maps.Keys(keys)) {
		f := files.get(t, []byte(key))
		if f == nil || !f.Home {
			continue
		}
		f.Transfer = record.HomeTransfer{}
		if c.Homes != nil {
			f.Recovered = *c.Homes
			f.Recovered.At = t.now
		}
		files.put(t, nil, f)
	}
	return t.err
}

// RecoverHomes records what became of homes after a restore of the cluster. It names each home by its FilesKey.
type RecoverHomes struct {
	Node    string   `cbor:"1,keyasint,omitempty"`
	Present []string `cbor:"2,keyasint,omitempty"` // Node has these homes, so a later loss restores no archive

	Undecryptable []string `cbor:"3,keyasint,omitempty"` // the keys of their archives are lost
}

func (*RecoverHomes) kind() kind { return kindRecoverHomes }

func (c *RecoverHomes) validate() error {
	count := len(c.Present) + len(c.Undecryptable)
	if count == 0 || count > MaxBatchItems {
		return fault.New(fault.Invalid, "invalid list of homes: must have 1 to %d entries", MaxBatchItems)
	}
	if len(c.Present) == 0 {
		return nil
	}
	return record.ValidNode(c.Node)
}

func (c *RecoverHomes) apply(t *tx) Outcome {
	for _, name := range c.Present {
		f := files.get(t, tableFiles.textKey(t.scope, name))
		if f != nil && f.Node == c.Node {
			f.Recovered = record.HomeRecovery{}
			files.put(t, nil, f)
		}
	}
	for _, name := range c.Undecryptable {
		f := files.get(t, tableFiles.textKey(t.scope, name))
		if f != nil {
			f.Archive = record.HomeArchive{}
			files.put(t, nil, f)
		}
	}
	return accept()
}

func (*RecoverHomes) rejections() []rejection { return nil }
