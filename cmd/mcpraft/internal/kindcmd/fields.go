package kindcmd

import (
	"cmp"
	"context"
	"encoding/json"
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

// PutFields creates an object, or applies changes to it. It retains fields that this CLI does not know.
// If the object does not exist and incomplete is not nil, PutFields returns incomplete.
func PutFields(ctx context.Context, a *cli.App, c *adminapi.Client, k *record.Kind, name string, ifRevision uint64, changes Fields, incomplete error) error {
	old, info, err := c.Object(ctx, k, name, adminapi.ReadOptions{})
	if ifRevision != 0 {
		_, err = cli.DryRunChange(k.Name+" "+name, old.Revision, ifRevision, info, err)
	}
	spec := make(Fields)
	switch {
	case err == nil:
		if err := json.Unmarshal(old.Spec, &spec); err != nil || spec == nil {
			return fault.New(fault.Unsupported, "cannot update %s %s: the node cannot read its settings", k.Name, name).WithHint("replace it with --file")
		}
	case fault.Of(err) != fault.NotFound || ifRevision != 0:
		return err
	case incomplete != nil:
		return incomplete
	}
	for field, value := range changes {
		if spec[field] = value; value == nil {
			delete(spec, field)
		}
	}
	err = Put(ctx, a, c, k, name, spec, old.Revision)
	if fault.Of(err) == fault.Invalid && old.Revision != 0 && fault.As(err).Hint == "" {
		return fault.As(err).WithHint("settings that you omit are unchanged; to see them, run: mcpraft %s show %s", k.Plural, name)
	}
	return err
}
