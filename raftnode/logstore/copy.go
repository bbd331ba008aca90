package logstore

import "github.com/hashicorp/raft"

// copyBytes bounds the entries of one write of Copy.
const copyBytes = 16 << 20

// stableKeys are all that raft keeps in a stable store (api.go of the library).
var stableKeys = [][]byte{keyCurrentTerm, []byte("LastVoteTerm"), []byte("LastVoteCand")}

// Copy writes the entries, the term and the vote of from into to, which is empty. Nobody else uses either.
func Copy(to, from Base) error {
	for _, key := range stableKeys {
		value, err := from.Get(key)
		if err != nil && isAbsent(err) {
			continue
		}
		if err == nil {
			err = to.Set(key, value)
		}
		if err != nil {
			return err
		}
	}
	var batch []*raft.Log
	size := 0
	for l, err := range readEntries(from, 1) {
		if err != nil {
			return err
		}
		if batch, size = append(batch, &l), size+len(l.Data)+sealedSlack; size < copyBytes {
			continue
		}
		if err := to.StoreLogs(batch); err != nil {
			return err
		}
		batch, size = nil, 0
	}
	if len(batch) == 0 {
		return nil
	}
	return to.StoreLogs(batch)
}
