package backup

import (
	"cmp"
	"encoding/csv"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/text/shell"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// This file writes the commands that repeat a change after a recovery.

func commandLine(args []string) string {
	return "mcpraft " + strings.Join(cli.Map(args, shell.Quote), " ")
}

// withOptionalCommand describes a change that an administrator must check before repeating it.
func withOptionalCommand(restored *fsm.View, d *fsm.Difference) string {
	return d.Record.String() + " " + d.Change + cli.Prefixed("; if you trust the change, run: ", strings.Join(repeatCommands(restored, d), ""))
}

// repeatCommands returns the command that repeats d in the restored state, if there is one.
func repeatCommands(restored *fsm.View, d *fsm.Difference) []string {
	args, input := d.Repeat, any(nil)
	switch c := d.Command.(type) {
	case *fsm.PutObject:
		args = objectArguments(restored, &c.Object, d.Treatment)
	case *fsm.PutLimit:
		args = limitArguments(&c.Limit)
	case *fsm.PutVirtual:
		v := &c.Virtual
		args, input = []string{"virtual", "put", "-"}, struct {
			Name string `json:"name"`
			adminapi.VirtualSpec
		}{v.Name, adminapi.VirtualSpecOf(v)}
	case *fsm.PutFirewall:
		args, input = []string{"firewall", "put", "-"}, adminapi.FirewallOf(&c.Firewall).FirewallSpec
	case *fsm.PutAuditSettings:
		if s := adminapi.AuditSettingsOf(&c.Settings); d.Treatment == fsm.Unresolved {
			args, input = []string{"audit", "settings", "--max-age", s.KeepFor.String(), "--max-size", fmt.Sprint(s.KeepBytes, "B"), "--rules", "-"}, s.Rules
		} else if args == nil {
			args, input = []string{"audit", "settings", "--rules", "-"}, s.Rules
		}
	}
	if len(args) == 0 {
		return []string{}
	}
	var text []byte
	if input != nil {
		text, _ = json.Marshal(input) // wire types always encode
	}
	return []string{commandFor(restored, d.Record, args, text)}
}

// choiceCommands returns the commands that choose a version of the record of d, where they exist. Unless kept
// is set, the restored version is already available.
func choiceCommands(restored *fsm.View, d *fsm.Difference, kept bool) (useRestored, useLater string) {
	if release, id := d.Choice.Release, d.Record; release != nil && kept {
		if release[0] == "tools" {
			id = record.ObjectID{Kind: record.KindHiddenTools}
		}
		useRestored = commandFor(restored, id, release, nil)
	}
	if d.Choice.Adopt != nil {
		useLater = commandFor(restored, d.Record, d.Choice.Adopt, d.Choice.Input) + cli.Prefixed(" && ", useRestored)
	}
	return useRestored, useLater
}

// commandFor returns a shell command that changes the object id, and that reads input if it is not nil.
func commandFor(restored *fsm.View, id record.ObjectID, args []string, input []byte) string {
	isEmergency := args[1] == "hide" || args[1] == "disable"
	if owned, _ := restored.Ownership(0, id); owned.Owner != "" && !isEmergency { // otherwise the command's error says so
		args = append(slices.Clip(args), "--force")
	}
	if input == nil {
		return commandLine(args)
	}
	return "printf %s " + shell.Quote(string(input)) + " | " + commandLine(args)
}

func limitArguments(l *record.Limit) []string {
	args := []string{"limits", "put", l.Name, "--limit", fmt.Sprint(l.Limit), "--window", (time.Duration(l.Window) * time.Millisecond).String()}
	add := func(flag string, values ...string) {
		for _, value := range values {
			args = append(args, flag, value)
		}
	}
	if burst := cmp.Or(l.Burst, l.Limit); l.Algorithm == record.TokenBucket && burst > 0 {
		add("--burst", fmt.Sprint(burst))
	}
	if l.Wait != 0 {
		add("--wait", (time.Duration(l.Wait) * time.Millisecond).String())
	}
	if l.Refuse {
		add("--failure-mode", "refuse")
	}
	add("--per", l.Per...)
	add("--for", l.Subjects...)
	add("--on", l.Resources...)
	return args
}

// objectArguments returns a put with a flag for each field in which o differs from the restored object.
func objectArguments(restored *fsm.View, o *record.Object, how fsm.Treatment) []string {
	kind := record.KindByID(o.Kind)
	old, _ := restored.Object(0, kind, o.Name) // it may not exist
	before, after := specFields(&old), specFields(o)
	if how == fsm.Unresolved { // the guardrail may block in the meantime
		before["action"] = record.ActionBlock
	}
	all := maps.Clone(before)
	maps.Copy(all, after)
	args := []string{kind.Plural, "put", o.Name}
	for _, field := range slices.Sorted(maps.Keys(all)) {
		if !reflect.DeepEqual(before[field], after[field]) || field == "action" && how == fsm.Unresolved {
			args = append(args, fieldFlags(field, all[field], after[field] == nil)...)
		}
	}
	return args
}

func specFields(o *record.Object) map[string]any {
	fields := make(map[string]any)
	if spec, err := o.Decode(); err == nil {
		text, _ := json.Marshal(spec) // a spec is plain data
		_ = json.Unmarshal(text, &fields)
	}
	return fields
}

// These tables describe the flags of guardrails put and listings put that differ from their JSON fields.
var (
	renamedFlags = map[string]string{"patterns": "pattern", "timeout": "check-timeout"}
	zeroValues   = map[string]string{"timeout": "0", "for": "0", "decide_within": "0", "use_within": "0", "approvals": "0", "max_size": "0B"}
	csvFields    = []string{"who", "visible_to"}
)

// fieldFlags returns the flags that set a field to value, or that remove that value.
func fieldFlags(field string, value any, remove bool) (args []string) {
	flag := "--" + cmp.Or(renamedFlags[field], strings.ReplaceAll(field, "_", "-"))
	items, isList := value.([]any)
	switch {
	case value == true:
		return []string{flag + cli.TextIf(remove, "=false")}
	case remove:
		return []string{flag, zeroValues[field]}
	case !isList:
		return []string{flag, fmt.Sprint(value)}
	}
	for _, item := range items {
		text := fmt.Sprint(item)
		if slices.Contains(csvFields, field) {
			var quoted strings.Builder
			_ = csv.NewWriter(&quoted).WriteAll([][]string{{text}})
			text = strings.TrimSuffix(quoted.String(), "\n")
		}
		args = append(args, flag, text)
	}
	return args
}
