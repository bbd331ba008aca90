package upstream

import (
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/upstreams/process"
)

// Programs provides what the processes of stdio upstreams run.
type Programs interface {
	// Command returns the command of u. ok is false if this node lacks the command or the package.
	Command(u *record.Upstream) (c process.Command, ok bool)
	// Variables returns the current variables in the credentials of u, which has a package.
	Variables(ctx context.Context, u *record.Upstream) (map[string]string, error)
}

type noPrograms struct{ Programs }

func (noPrograms) Command(*record.Upstream) (process.Command, bool) { return process.Command{}, false }

// programName identifies what the upstream starts among the programs on this node.
func (up *upstream) programName() string {
	if up.rec.Package != nil || !up.rec.UsesNodeHome() || !sharesChildren(&up.rec) { // it has its own installation or caches
		return up.rec.Command + "/" + up.rec.Alias
	}
	return up.rec.Command
}

// sealedVariables holds the values with which the first process of an upstream started.
type sealedVariables struct {
	mu    sync.Mutex // held while the values are read, so that a start cannot miss a change
	first *map[string]string
}

// addSecrets passes the personal key of c and the variables of a package to command.
func (up *upstream) addSecrets(ctx context.Context, command *process.Command, c *Caller) error {
	if err := up.addPersonalKey(ctx, command, c); err != nil || up.rec.Package == nil {
		return err
	}
	v := &up.variables
	v.mu.Lock()
	defer v.mu.Unlock()
	values, err := up.ups.hosting.programs.Variables(ctx, &up.rec)
	if err != nil {
		return err
	}
	if v.first == nil {
		v.first = &values
	}
	return command.Fill(values)
}

// VariablesChanged drains and replaces the processes whose variables in the named credential have changed.
// An empty name means any credential. It does not block.
func (u *Upstreams) VariablesChanged(name string) {
	for _, up := range u.all() {
		if up.rec.Package != nil && slices.Contains([]string{"", up.rec.Credential, up.rec.HeaderCredential}, name) {
			u.spawn(up.compareVariables)
		}
	}
}

func (up *upstream) compareVariables() {
	v := &up.variables
	v.mu.Lock()
	defer v.mu.Unlock()
	ctx, cancel := context.WithTimeout(up.ctx, probeTimeout)
	defer cancel()
	// After an error, the values are unknown. Resealing a credential changes none of them.
	if now, err := up.ups.hosting.programs.Variables(ctx, &up.rec); v.first != nil && (err != nil || !maps.Equal(now, *v.first)) {
		up.log.Info("restarting processes", "reason", "their variables have changed")
		up.outdated.Store(true)
		up.ups.Changed(up.rec.Alias)
	}
}
