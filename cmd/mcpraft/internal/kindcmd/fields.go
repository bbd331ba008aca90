package kindcmd

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"strings"

	"github.com/spf13/pflag"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// Fields holds members of a spec. In a list of changes, a nil value removes the member.
type Fields = map[string]json.RawMessage

// ChangedFields returns the members of spec whose flags were given. renamed maps the flags that are
// not named after their member.
func ChangedFields(settings *pflag.FlagSet, spec record.Spec, renamed map[string]string) (Fields, error) {
	var all Fields
	text, err := json.Marshal(spec)
	if err == nil {
		err = json.Unmarshal(text, &all)
	}
	changes := make(Fields)
	settings.VisitAll(func(f *pflag.Flag) {
		if field := cmp.Or(renamed[f.Name], strings.ReplaceAll(f.Name, "-", "_")); f.Changed {
			changes[field] = all[field]
		}
	})
	return changes, err
}

// PutFields creates an object, or sends changes as a patch of it. If the object does not exist and incomplete is
// not nil, PutFields returns incomplete.
func PutFields(ctx context.Context, a *cli.App, c *adminapi.Client, k *record.Kind, name string, ifRevision uint64, changes Fields, incomplete error) error {
	return cli.RetryConflicts(ifRevision, func() error {
		old, info, err := c.Object(ctx, k, name, adminapi.ReadOptions{})
		_, err = cli.DryRunChange(k.Name+" "+name, old.Revision, ifRevision, info, err)
		if fault.Of(err) == fault.NotFound && ifRevision == 0 {
			if incomplete != nil {
				return incomplete
			}
			return put(ctx, a, c, k, name, withoutRemovals(changes), cli.IdempotentWrite())
		}
		if err != nil {
			return err
		}
		options, err := patchOf(&old, ifRevision, changes)
		if err != nil {
			return err
		}
		err = put(ctx, a, c, k, name, nil, options)
		if fault.Of(err) == fault.Invalid && fault.As(err).Hint == "" {
			return fault.As(err).WithHint("settings that you omit are unchanged; to see them, run: mcpraft %s show %s", k.Plural, name)
		}
		return err
	})
}

// withoutRemovals returns the changes that have a value.
func withoutRemovals(changes Fields) Fields {
	spec := maps.Clone(changes)
	maps.DeleteFunc(spec, func(_ string, value json.RawMessage) bool { return value == nil })
	return spec
}

// patchOf returns the options of the request that applies changes to old.
func patchOf(old *adminapi.Object, ifRevision uint64, changes Fields) (adminapi.WriteOptions, error) {
	options := cli.IdempotentWrite()
	options.IfMatch = ifRevision
	var stored Fields
	_ = json.Unmarshal(old.Spec, &stored) // the node rejects a patch of an object that it cannot read

	fields := make(cli.FieldPatch)
	for field, value := range changes {
		fields[field] = value
		if !bytes.HasPrefix(bytes.TrimSpace(value), []byte("{")) {
			continue
		}
		// A patch merges objects, so it must name the stored members that the new value lacks.
		members, err := adminapi.Changes(stored[field], value)
		if err != nil {
			return options, err
		}
		fields[field] = json.RawMessage(members)
		options.IfMatch = cmp.Or(ifRevision, old.Revision)
	}
	var err error
	options.Patch, err = fields.Encode()
	return options, err
}
