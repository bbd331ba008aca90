package upstreams

import (
	"context"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/admin/internal/objects"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// newDestination returns an origin that u has and old lacks, or "". The origin of a package is its name.
func newDestination(u, old *record.Upstream) string {
	if u.Package == nil || old.Transport != record.TransportStdio {
		return u.NewOrigin(old)
	}
	name := u.Package.Source.Parsed().Unversioned()
	if old.Package != nil && name == old.Package.Source.Parsed().Unversioned() {
		return ""
	}
	return name
}

// checkMovedCredentials rejects u if it would give a key or the files of the stored upstream to a new destination, such
// as a mistyped host or package, without a confirmation. Accounts have their own rule; see checkAccounts.
func checkMovedCredentials(ctx context.Context, c *operation.Call, o adminapi.WriteOptions, u *record.Upstream) error {
	plan := objects.PlanOf(c)
	hasNothing := u.Credential+u.HeaderCredential+u.SecretRef == "" && u.Package == nil
	if o.MoveCredentials || hasNothing || u.Alias == "" {
		return nil
	}
	view, _, err := c.View(ctx, adminapi.ReadOptions{}, adminapi.Linearizable)
	if err != nil {
		return err
	}
	defer view.Close()
	old, err := operation.Optional(view.Upstream(0, u.Alias))
	if err != nil {
		return err
	}
	destination := newDestination(u, &old)
	if destination == "" {
		return nil
	}
	moved, err := retainedSecrets(view, u, &old)
	if err != nil {
		return err
	}
	moved = slices.DeleteFunc(moved, func(name string) bool { return isRestated(plan, name) })
	switch {
	case len(moved) == 0:
		return nil
	case plan != nil && plan.Spec.Force: // the flag also has other purposes
		plan.Warn("upstream %s gives its %s to %s", u.Alias, describeMoved(moved), destination)
		return nil
	case u.Package != nil:
		return errOtherPackage(plan, u.Alias, moved)
	}
	return errOtherOrigin(plan, u, destination, moved)
}

// retainedSecrets returns the names of the keys that both u and old have. It includes adminapi.MoveFiles if u is
// a package, and the processes of old have files.
func retainedSecrets(view *fsm.View, u, old *record.Upstream) (names []string, err error) {
	if u.SecretRef != "" && u.SecretRef == old.SecretRef {
		names = append(names, u.SecretRef)
	}
	for _, name := range []string{u.Credential, u.HeaderCredential} {
		if name == "" || name != old.Credential && name != old.HeaderCredential {
			continue
		}
		stored, err := operation.Optional(view.Credential(0, name))
		if err != nil {
			return nil, err
		}
		if !stored.HasConnections() {
			names = append(names, name)
		}
	}
	if u.Package == nil {
		return names, nil
	}
	for files, err := range view.AllFiles(0, u.Alias, "") {
		if err != nil {
			return nil, err
		}
		if files.Home {
			return append(names, adminapi.MoveFiles), nil
		}
	}
	return names, nil
}

// isRestated reports whether the plan, which can be nil, states the value of a credential or names it for a move.
// A dry run can lack the value itself.
func isRestated(p *objects.Planner, credential string) bool {
	if p == nil {
		return false
	}
	d := p.Declared[credentialID(credential)]
	return slices.Contains(p.Restated, credential) || d != nil && !d.Value.(*adminapi.CredentialDocument).KeepSecret
}

// describeMoved returns a noun for a result of retainedSecrets.
func describeMoved(moved []string) string {
	switch {
	case !slices.Contains(moved, adminapi.MoveFiles):
		return "secrets"
	case len(moved) == 1:
		return "users' files"
	}
	return "secrets and users' files"
}

func errOtherPackage(plan *objects.Planner, alias string, moved []string) error {
	remedy := "give the value of each variable again, or add --force"
	if slices.Contains(moved, adminapi.MoveFiles) || plan != nil && plan.Reverts != "" {
		remedy = "add --force"
	}
	return fault.New(fault.Conflict, "cannot give the %s of %s to another package", describeMoved(moved), alias).
		WithHint("if they are meant for that package, %s (in the API: the header %s: true)", remedy, adminapi.HeaderMoveCredentials).
		WithDetail(adminapi.DetailMoves, strings.Join(moved, ",")).
		AtField("package")
}

func errOtherOrigin(plan *objects.Planner, u *record.Upstream, origin string, moved []string) error {
	var flags []string
	for _, name := range moved {
		switch name {
		case u.SecretRef:
			flags = append(flags, "--secret "+name)
		case u.Credential:
			flags = append(flags, "--credential "+name)
		default:
			flags = append(flags, "--header-credential "+name)
		}
	}
	command := "mcpraft upstreams set " + u.Alias + " --url URL " + strings.Join(flags, " ")
	e := fault.New(fault.Invalid, "cannot send the stored key %s of %s to %s", strings.Join(moved, ", "), u.Alias, origin).
		WithDetail(adminapi.DetailMoves, strings.Join(moved, ",")).
		AtField("url")
	switch {
	case plan == nil || plan.Single:
		return e.WithHint("give the key again, or confirm with the header %s: true; or run: %s", adminapi.HeaderMoveCredentials, command)
	case plan.Reverts != "":
		return e.WithHint("if the key is meant for that origin, add --force")
	}
	return e.WithHint("if the key is meant for that origin, give its value in the files, add --force, or first run: %s --force", command)
}
