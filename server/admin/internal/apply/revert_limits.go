package apply

import (
	"cmp"
	"reflect"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/redact"
	"github.com/mcpraft/mcpraft/internal/text/shell"
	"github.com/mcpraft/mcpraft/server/admin/internal/objects"
	"github.com/mcpraft/mcpraft/server/admin/internal/roles"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// checkEvent rejects the events that no plan can undo.
func checkEvent(event *record.ChangeRow, before, after any) error {
	if event.Origin.Action == adminapi.OpOffboard.String() {
		return fault.New(fault.Conflict, "the change is part of an offboarding").
			WithHint("to let the user return, run mcpraft auth unblock USER --force, and grant the roles again")
	}
	if event.Bytes > 0 {
		return fault.New(fault.Conflict, "the audit log lacks the values of %s, because they had %d bytes", event.On, event.Bytes).
			WithHint("set the old value with a command, or apply an earlier export")
	}
	switch r := cmp.Or(after, before).(type) {
	case *record.Review:
		return fault.New(fault.Conflict, "the change approved or rejected definitions, which must be reviewed again").
			WithHint("run mcpraft tools review %s --all, and then mcpraft tools approve or mcpraft tools reject", r.Alias)
	case *record.Ownership:
		return fault.New(fault.Conflict, "the change gave %s to the files of owner %s", r.Object, r.Owner).
			WithHint("to give it to another owner, declare it in that owner's files, and run mcpraft apply with --adopt")
	}
	return nil
}

// checkRestorable rejects an old value that the audit log lacks, or that must not return. It completes the
// values of v with the parts that events omit and that the change has left as they were.
func (p *applier) checkRestorable(v *inverse, now *objects.Stored) error {
	switch v.Kind {
	case record.KindToken:
		return restorableToken(v, now)
	case record.KindBlock:
		return p.restorableBlock(v)
	case record.KindUpstream:
		return p.restorableUpstream(v, now)
	case record.KindCredential:
		return restorableCredential(v, now)
	}
	return nil
}

// isUpstreamCommand reports whether event belongs to a request that stored or removed an upstream.
func isUpstreamCommand(event record.ChangeRow) bool {
	isPlan := event.Origin.Plan != ""
	action := event.Origin.Action
	return !isPlan && (action == adminapi.OpPutUpstream.String() || action == adminapi.OpRemoveUpstream.String())
}

// leavesSecret reports whether v is a credential that a command for an upstream has replaced or removed, and that
// now lacks only its former secret. The rest of that command can then be reverted.
func (p *applier) leavesSecret(v *inverse, now *objects.Stored) bool {
	if !p.revertsCommand || v.Kind != record.KindCredential || v.before == nil || now == nil {
		return false
	}
	before, current := objects.RecordOf[record.Credential](v.before), objects.RecordOf[record.Credential](now)
	if v.after == nil {
		return before.Kind == current.Kind
	}
	return reflect.DeepEqual(adminapi.CredentialOf(before).CredentialSpec, adminapi.CredentialOf(current).CredentialSpec)
}

func restorableCredential(v *inverse, now *objects.Stored) error {
	if v.before != nil && objects.RecordOf[record.Credential](v.before).Kind != record.CredentialKey {
		return fault.New(fault.Conflict, "the audit log lacks the secret of %s", v.ObjectID).
			WithHint("set it again with mcpraft credentials add, or apply a file that has it; to see its other settings, run: mcpraft audit show %s", eventID(v.event))
	}
	if now != nil && now.Revision == v.event.Revision { // the event omits the secret
		v.after = now
	}
	return nil
}

// restorableToken allows only new roles and a new token to be undone, because neither brings back a secret.
func restorableToken(v *inverse, now *objects.Stored) error {
	before, after := objects.RecordOf[record.Token](v.before), objects.RecordOf[record.Token](v.after)
	replaced := before.Expires != after.Expires || before.Declared != after.Declared || v.event.Origin.Action == adminapi.OpRotateToken.String()
	if v.before != nil && (v.after == nil || replaced) {
		return fault.New(fault.Conflict, "the change revoked or replaced the secret of %s, and a token is never restored", v.ObjectID).
			WithHint("issue a new secret with mcpraft token create or mcpraft token rotate; to see the old settings, run: mcpraft audit show %s", eventID(v.event))
	}
	before.Hash = objects.RecordOf[record.Token](now).Hash // the spec of a declared token has it
	after.Hash = before.Hash
	if v.after = v.of.FromEvent(after); v.before != nil {
		v.before = v.of.FromEvent(before)
	}
	return nil
}

func (p *applier) restorableBlock(v *inverse) error {
	offboarded, err := p.Base.IsOffboarded(0, v.Name)
	before := objects.RecordOf[record.Block](v.before)
	switch {
	case offboarded:
		return fault.New(fault.Conflict, "a revert does not end an offboarding").WithHint("%s", roles.StaysOffboardedWarning(v.Name))
	case before.Kind == record.BlockOffboarding || before.Kind == 0 && before.Reason == record.OffboardingReason:
		return fault.New(fault.Conflict, "the change ended an offboarding, and a block would not revoke what the user has obtained since").
			WithHint("run: mcpraft users offboard %s", shell.Quote(v.Name))
	}
	return err
}

func (p *applier) restorableUpstream(v *inverse, now *objects.Stored) (err error) {
	before, after := objects.RecordOf[record.Upstream](v.before), objects.RecordOf[record.Upstream](v.after)
	hidden := p.hiddenParts(v, v.after)
	p.upstreams = append(p.upstreams, v)
	switch {
	case slices.ContainsFunc(p.hiddenParts(v, v.before), func(part string) bool { return !slices.Contains(hidden, part) }):
		return fault.New(fault.Conflict, "the audit log lacks a secret in the URLs or the metadata of %s", v.ObjectID).
			WithHint("set it again with mcpraft upstreams add or mcpraft upstreams set; to see the other settings, run: mcpraft audit show %s", eventID(v.event))
	case before.Operations.Digest != "" && before.Operations != after.Operations:
		return fault.New(fault.Conflict, "the audit log lacks the operations of %s", v.ObjectID).
			WithHint("import its OpenAPI description again, or apply an earlier export; to see the other settings, run: mcpraft audit show %s", eventID(v.event))
	case v.after == nil:
		return nil
	case after.Operations != objects.RecordOf[record.Upstream](now).Operations:
		return changedAgain(v.ObjectID, v.event)
	case len(hidden) > 0 && p.retainsHidden(v):
		p.Warn("%s retains its current secrets", v.ObjectID)
	}
	if v.after, err = v.of.Complete(p.Base, v.after); err == nil && v.before != nil {
		v.before, err = v.of.Complete(p.Base, v.before)
	}
	return err
}

// hiddenParts returns the values of the upstream o, which can be nil, that its spec redacts. A sealed URL
// appears in its redacted form.
func (p *applier) hiddenParts(v *inverse, o *objects.Stored) []string {
	if o == nil {
		return nil
	}
	redacted := slices.DeleteFunc(objects.RecordOf[record.Upstream](o).URLs(), func(url string) bool {
		_, complete := redact.Restore(url)
		return complete
	})
	return slices.AppendSeq(redacted, strings.FieldsFuncSeq(v.of.Secret(p.Planner, o), func(r rune) bool { return r == '\n' }))
}

// retainsHidden reports whether undoing v leaves the secrets of an upstream as they are.
func (p *applier) retainsHidden(v *inverse) bool {
	return v.Kind == record.KindUpstream && v.before != nil && slices.Equal(p.hiddenParts(v, v.before), p.hiddenParts(v, v.after))
}
