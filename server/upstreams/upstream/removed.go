package upstream

import "time"

// removedFor is how long the tasks at a removed or disabled upstream can still be canceled.
const removedFor = 10 * time.Second

// retainRemoved makes up available to findRemoved. u.mu must be held.
func (u *Upstreams) retainRemoved(up *upstream) {
	alias := up.rec.Alias
	u.removed[alias] = up
	time.AfterFunc(removedFor, func() {
		u.mu.Lock()
		defer u.mu.Unlock()
		if u.removed[alias] == up {
			delete(u.removed, alias)
		}
	})
}

// findRemoved is like findFor, for an upstream that has just been removed. Otherwise it returns notFound.
// That includes an upstream whose processes or connections have ended with it.
func (u *Upstreams) findRemoved(alias string, c *Caller, notFound error) (*upstream, error) {
	u.mu.Lock()
	root := u.removed[alias]
	u.mu.Unlock()
	if root == nil || root.needsHolder() {
		return nil, notFound
	}
	return serving(root, c)
}
