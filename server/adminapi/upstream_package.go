package adminapi

import (
	"context"
	"errors"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/wait"
)

// Details of the errors about packages and their trials.
const (
	DetailPackage  = record.DetailPackage // the package that no runner allows, or that no node has installed
	DetailTrial    = "trial"              // the upstream whose trial is running; repeat the request to commit it
	DetailProgress = "progress"           // with DetailTrial, the current step and its latest output
	DetailOutput   = "output"             // the last lines of output of a trial that failed
)

// HeaderPrefer is the request header of RFC 7240. With wait=SECONDS, a request that needs a trial fails with
// [DetailTrial] after that time. Without it, the request waits for as long as its timeout allows.
const HeaderPrefer = "Prefer"

// An Installation describes how the package of an upstream is installed.
type Installation struct {
	Lock     string             `cbor:"1,keyasint" json:"lock"`                         // SHA-256 of the lock file
	Python   string             `cbor:"2,keyasint,omitempty" json:"python,omitempty"`   // the minor version of the lock file
	Previous string             `cbor:"3,keyasint,omitempty" json:"previous,omitempty"` // the package to which a rollback needs no registry
	Nodes    []NodeInstallation `cbor:"4,keyasint,omitempty" json:"nodes"`              // those that have the runner
}

// A NodeInstallation is the state of an [Installation] on one node.
type NodeInstallation struct {
	Node      string `cbor:"1,keyasint" json:"node"`
	Installed bool   `cbor:"2,keyasint,omitempty" json:"installed"`
	Problem   string `cbor:"3,keyasint,omitempty" json:"problem,omitempty"` // why the node does not offer the package
}

// packageRecord returns the package of s in the form in which it is read from storage, or nil if s has none
// of its fields.
func (s *UpstreamSpec) packageRecord() *record.Package {
	if len(s.Package+s.Python+s.Prerelease+s.Bin+s.PersonalEnv)+len(s.Extras)+len(s.With)+len(s.Args)+len(s.Env) == 0 {
		return nil
	}
	stored := func(list []string) []string { return append([]string(nil), list...) }
	p := &record.Package{
		Source: record.PackageSource{Name: s.Package, Extras: stored(s.Extras), With: stored(s.With), Python: s.Python, Prerelease: s.Prerelease},
		Bin:    s.Bin, Args: stored(s.Args), PersonalEnv: s.PersonalEnv,
	}
	if len(s.Env) > 0 {
		p.Env = s.Env
	}
	return p
}

// withPackage is the inverse of packageRecord.
func (u Upstream) withPackage(p *record.Package) Upstream {
	if p != nil {
		u.Package, u.Extras, u.With, u.Python, u.Prerelease = p.Source.Name, p.Source.Extras, p.Source.With, p.Source.Python, p.Source.Prerelease
		u.Bin, u.Args, u.Env, u.PersonalEnv = p.Bin, p.Args, p.Env, p.PersonalEnv
	}
	return u
}

// trialPause is the time between two requests for the same trial. The node delays its response for longer.
const trialPause = 50 * time.Millisecond

// runningTrial returns err if it reports a trial that is still running.
func runningTrial(err error) *fault.Error {
	if e, ok := errors.AsType[*fault.Error](err); ok && e.Details[DetailTrial] != "" {
		return e
	}
	return nil
}

// awaitTrials repeats send for as long as its request waits for a trial, which has a timeout of its own.
func (c *Client) awaitTrials(ctx context.Context, send func() error) error {
	for {
		err := send()
		trial := runningTrial(err)
		if trial == nil || wait.Sleep(ctx, trialPause) != nil {
			return err
		}
		if c.onTrial != nil {
			c.onTrial(trial.Details[DetailTrial], trial.Details[DetailProgress])
		}
	}
}
