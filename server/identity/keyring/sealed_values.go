package keyring

import (
	"fmt"
	"strings"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
)

// maxNamedValues limits how many values an error of OpenSealed names.
const maxNamedValues = 10

// A sealedValue is a value in the replicated state that is sealed under the key ring.
type sealedValue struct {
	purpose string
	boundTo string // the additional authenticated data
	data    []byte
}

// String names the value. It omits session IDs, which are secret.
func (v sealedValue) String() string {
	if v.purpose == record.PurposeUpstreamSession {
		return "the upstream session ID of an MCP session"
	}
	return fmt.Sprintf("%s %q", v.purpose, strings.TrimSpace(strings.ReplaceAll(v.boundTo, "\x00", " ")))
}

// isStored reports whether sealedValues visits the values that are sealed for purpose.
func isStored(purpose string) bool {
	switch purpose {
	case record.PurposeCredential, record.PurposeAccessToken, record.PurposeUpstreamURLs, record.PurposeUpstreamSession, record.PurposeConnection,
		record.PurposeApproval, record.PurposeTask, record.PurposeHomeArchive:
		return true
	}
	return false
}

// sealedValues calls visit for every value in view that is sealed under the key ring and can still
// be used. Key rotation and drills both rely on this list being complete.
func sealedValues(view *fsm.View, visit func(sealedValue)) error {
	add := func(purpose, boundTo string, data []byte) {
		if len(data) > 0 {
			visit(sealedValue{purpose, boundTo, data})
		}
	}
	for c, err := range view.Credentials(0, "") {
		if err != nil {
			return err
		}
		add(record.PurposeCredential, c.Name, c.Secret)
		add(record.PurposeAccessToken, c.Name, c.Token)
	}
	for u, err := range view.Upstreams(0, "") {
		if err != nil {
			return err
		}
		add(record.PurposeUpstreamURLs, u.Alias, u.SealedURLs)
	}
	for c, err := range view.Connections(0, "", nil) {
		if err != nil {
			return err
		}
		add(record.PurposeConnection, c.Key.Encode(), c.Tokens.Sealed)
	}
	for a, err := range view.AllApprovalArguments(0) {
		if err != nil {
			return err
		}
		add(record.PurposeApproval, a.Binding.String(), a.Sealed)
	}
	for t, err := range view.Tasks(0, record.TaskID{}) {
		if err != nil {
			return err
		}
		add(record.PurposeTask, t.ID.String(), t.State)
	}
	for p, err := range view.TaskPages(0) {
		if err != nil {
			return err
		}
		add(record.PurposeTask, string(p.Task.PageBinding(p.Number)), p.Sealed)
	}
	for f, err := range view.AllFiles(0, "", "") {
		if err != nil {
			return err
		}
		add(record.PurposeHomeArchive, f.ArchiveBinding(), f.Archive.Key)
	}
	for s, err := range view.Sessions(0, "") {
		if err != nil {
			return err
		}
		for i := 0; s.State.Live() && i < len(s.Attachments); i++ {
			add(record.PurposeUpstreamSession, s.ID, s.Attachments[i].Session)
			add(record.PurposeUpstreamSession, s.ID, s.Attachments[i].Cookies)
		}
	}
	for c, err := range view.Calls(0, record.ID{}) {
		if err != nil {
			return err
		}
		add(record.PurposeUpstreamSession, c.Session, c.UpstreamSession)
		add(record.PurposeUpstreamSession, c.Session, c.Request)
	}
	return nil
}

// sealingKeys returns the IDs of the keys that values in view are sealed under.
func sealingKeys(view *fsm.View) (map[seal.KeyID]bool, error) {
	used := make(map[seal.KeyID]bool)
	return used, sealedValues(view, func(v sealedValue) {
		if id, err := seal.SealedBy(v.data); err == nil { // no key opens a malformed value
			used[id] = true
		}
	})
}

// OpenSealed opens the key ring in view with the root keys, and then every value that is sealed
// under it. It returns the number of values that opened. The error is Forbidden if the root keys
// do not open the key ring, and Integrity if a value does not open.
func OpenSealed(root seal.Ring, view *fsm.View) (opened int, err error) {
	stored, err := view.KeyRing()
	if fault.Of(err) == fault.NotFound {
		return 0, nil // the state is older than the cluster's first key
	}
	if err != nil {
		return 0, err
	}
	known, err := openStoredRing(root, stored)
	if err != nil {
		return 0, err
	}
	var names []string
	failed := 0
	failedArchives := 0
	err = sealedValues(view, func(v sealedValue) {
		if _, err := known.opening.Open(v.purpose, []byte(v.boundTo), v.data); err == nil {
			opened++
			return
		}
		failed++
		if v.purpose == record.PurposeHomeArchive {
			failedArchives++
		}
		if failed <= maxNamedValues {
			names = append(names, v.String())
		}
	})
	if err != nil || failed == 0 {
		return opened, err
	}
	hint := "replace each listed credential with mcpraft credentials add and each URL with mcpraft upstreams set, then take a backup"
	if failedArchives == failed {
		hint = "to archive the listed homes again from their nodes, run: mcpraft backup run"
	} else if failedArchives > 0 {
		hint += ", which archives the listed homes again"
	}
	return opened, fault.New(fault.Integrity, "cannot open %d of %d sealed values: %s", failed, failed+opened, strings.Join(names, ", ")).
		WithHint("%s", hint)
}

// OpenSealed calls the function OpenSealed with the root keys of this node.
func (k *KeyRing) OpenSealed(view *fsm.View) (opened int, err error) {
	return OpenSealed(*k.root.Load(), view)
}

// openStoredRing returns the keys in a key ring that need not be the cluster's current ring.
func openStoredRing(root seal.Ring, stored record.KeyRing) (*keys, error) {
	content, err := openRing(root, stored)
	if fault.Of(err) == fault.Forbidden {
		ids, _ := seal.SealedFor(stored.Sealed) // parsed by openRing
		return nil, fault.New(fault.Forbidden, "cannot open the key ring: it is sealed for the root keys %v, which are not available", ids).
			WithHint("add one of these keys to the configuration; a restore also accepts the recovery kit with --kit")
	}
	if err != nil {
		return nil, err
	}
	return newKeys(content, stored.Revision)
}

// RingOf opens the key ring in view with the root keys of this node, and returns the keys that open its sealed values.
func (k *KeyRing) RingOf(view *fsm.View) (seal.Ring, error) {
	stored, err := view.KeyRing()
	if err != nil {
		return seal.Ring{}, err
	}
	known, err := openStoredRing(*k.root.Load(), stored)
	if err != nil {
		return seal.Ring{}, err
	}
	return known.opening, nil
}
