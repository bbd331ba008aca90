package fsm

import (
	"encoding/binary"
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// lockKeys returns the keys of the pages that hold a lock file, in order.
func lockKeys(scope record.Scope, alias string, l *record.PackageLock) (keys [][]byte) {
	for number := range (l.Bytes + operationPageBytes - 1) / operationPageBytes {
		keys = append(keys, binary.BigEndian.AppendUint32(appendPart(appendPart(tableLockPage.key(scope), alias), l.Digest), number))
	}
	return keys
}

// LockFile returns the encoded record.LockFile of a lock of the named upstream.
func (v *View) LockFile(scope record.Scope, alias string, l *record.PackageLock) (encoded []byte, err error) {
	for _, key := range lockKeys(scope, alias, l) {
		var page []byte
		if _, err := v.read(key, &page); err != nil {
			return nil, err
		}
		encoded = append(encoded, page...)
	}
	if !l.Identifies(encoded) {
		return nil, fault.New(fault.Integrity, "the lock file of upstream %s does not match its digest", quote(alias))
	}
	return encoded, nil
}

// locksNotIn returns the locks of u whose files other lacks.
func locksNotIn(u, other *record.Upstream) []record.PackageLock {
	return slices.DeleteFunc(slices.Clone(u.Locks), func(l record.PackageLock) bool {
		return slices.ContainsFunc(other.Locks, func(o record.PackageLock) bool { return o.Digest == l.Digest && o.Bytes == l.Bytes })
	})
}

// replaceLocks stores the new lock file of c, and removes those that only old has. It writes nothing if it
// rejects the file.
func (c *PutUpstream) replaceLocks(t *tx, old *record.Upstream) Outcome {
	u := &c.Upstream
	added := locksNotIn(u, old)
	if len(added) > 0 {
		staged, _ := t.readStaged(c.Staged, c.Pages) // the digest reveals a missing page
		encoded := append(staged, c.Lock...)
		if len(added) > 1 || !added[0].Identifies(encoded) {
			return reject(fault.Precondition, "the lock file of upstream %s is incomplete, or its staged pages have expired", quote(u.Alias))
		}
		pages := slices.Collect(slices.Chunk(encoded, operationPageBytes))
		for i, key := range lockKeys(t.scope, u.Alias, &added[0]) {
			t.put(key, t.encode(pages[i]))
		}
	}
	t.removeLocks(u.Alias, locksNotIn(old, u))
	return accept()
}

func (t *tx) removeLocks(alias string, locks []record.PackageLock) {
	for i := range locks {
		for _, key := range lockKeys(t.scope, alias, &locks[i]) {
			t.remove(key)
		}
	}
}
